package kv

import (
	"cmp"
	"context"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/api/scan/inspect"
	"github.com/ledgerkv/ledgerkv/internal/api/scan/paging"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Delete removes key. Deleting a missing key is not an error; the result's Deleted is then 0.
func (s *Store) Delete(ctx context.Context, key []byte) (DeleteResult, error) {
	if err := model.ValidateKey(key); err != nil {
		s.count(ctx, rpc.VerbDelete, err)
		return DeleteResult{}, err
	}
	return s.delete(ctx, model.Delete(key))
}

// DeleteRange removes the keys in [from, to). If "to" is empty, the range has no upper bound. Up to
// 16,384 keys are deleted at one revision. A larger range is deleted in small steps,
// in ascending key order. Each step has its own revision, and the result has the revision of the
// last step. Other requests run between the steps. The delete removes every key that existed when it
// began, and may remove keys that are written meanwhile. After ErrUncertain, the range may be partly
// deleted, starting from its lowest key.
func (s *Store) DeleteRange(ctx context.Context, from, to []byte) (DeleteResult, error) {
	return s.delete(ctx, model.DeleteRange(from, to))
}

// DeletePrefix is like [Store.DeleteRange], but removes the keys that begin with prefix. An empty
// prefix selects all keys.
func (s *Store) DeletePrefix(ctx context.Context, prefix []byte) (DeleteResult, error) {
	return s.delete(ctx, model.DeletePrefix(prefix))
}

func (s *Store) delete(ctx context.Context, op model.Op) (result DeleteResult, err error) {
	from, _ := op.Range.Bounds()
	if op.Kind == model.OpDelete {
		from = op.Key
	}
	var c call
	effects := s.beginChange(ctx, &c, rpc.VerbDelete)
	defer s.end(&c, from, &err)
	if err := op.Validate(); err != nil {
		return DeleteResult{}, err
	}
	if s.sampling(&c) {
		s.sample(true, inspect.AppendOp(nil, &op)...)
	}
	if c.session.ID != 0 { // a session's write has a single result, so it deletes all keys or none
		r, err := s.txn(ctx, &c, model.Do(op))
		if err != nil {
			return DeleteResult{}, err
		}
		return DeleteResult{Revision: r.Revision, Deleted: r.Results[0].Deleted}, nil
	}
	result, err = s.deleteInSteps(ctx, &c, op)
	if effects.Note(result.Revision, err) {
		var known *model.OpResult
		if err == nil {
			known = &model.OpResult{Deleted: result.Deleted}
		}
		effects.AddOp(&op, known)
	}
	return result, err
}

// deleteInSteps proposes as many entries as it takes to delete the keys of op.
//
// This replica only chooses where a step ends. Each step begins where the one before it ended, and the last one
// reaches the end of the range. So no key is missed, however far the replica lags.
func (s *Store) deleteInSteps(ctx context.Context, c *call, op model.Op) (DeleteResult, error) {
	var sum DeleteResult
	from, to := op.Range.Bounds()
	var pace paging.DeletePace
	var largeAt Revision // a revision at which the range was too large to be atomic, or 0
	if op.Kind == model.OpDeleteRange {
		pace = paging.NewDeletePace(ctx)
		largeAt = s.confirmLarge(ctx, from, to)
	}
	for {
		var next []byte // where the rest begins after this step
		if largeAt != 0 && pace.AllowsSmallSteps() {
			next = s.deleteStepEnd(ctx, c, from, to, largeAt)
		}
		if next != nil {
			op = model.DeleteRange(from, next)
		}
		result, err := s.propose(ctx, c, kvmachine.AppendSingle(nil, op))
		if err != nil {
			if sum.Deleted > 0 {
				err = fmt.Errorf("%w: %d keys were removed: %w", ErrUncertain, sum.Deleted, fault.Reason(err))
			}
			return DeleteResult{}, err
		}
		// A last step that deletes nothing returns the store's revision, which may be that of
		// another client's write.
		if result.Data != nil || sum.Deleted == 0 {
			sum.Revision = Revision(result.Value)
		}
		switch deleted := result.Data.(type) {
		case kvmachine.Deleted:
			sum.Deleted += uint64(deleted)
		case kvmachine.DeletedPart: // The step had more keys than this replica knew.
			sum.Deleted += deleted.Keys
			next = deleted.Next
			largeAt = cmp.Or(largeAt, sum.Revision)
		}
		if next == nil {
			return sum, nil
		}
		from = next
		op = model.DeleteRange(from, to)
	}
}

// confirmLarge returns a revision, no older than the call, at which [from, to) had more than kvlimit.MaxDeleteKeys
// keys. Otherwise it returns 0, also if a read fails: proposing the whole range is always correct, and reports what
// is wrong with the replica.
func (s *Store) confirmLarge(ctx context.Context, from, to []byte) Revision {
	largeAt := func() Revision {
		opts := RangeOptions{From: from, To: to, CountOnly: true, Limit: kvlimit.MaxDeleteKeys}
		counted, err := readRange(ctx, nil, s.replica, opts)
		if err != nil || !counted.More {
			return 0
		}
		return counted.Revision
	}
	if largeAt() == 0 { // Most deletes are small, and need no round trip.
		return 0
	}
	// A replica that lags may count keys that are gone, and would then split a delete that must be atomic.
	if err := s.replica.waitForReadLevel(ctx, Linearizable); err != nil {
		return 0
	}
	return largeAt()
}

// deleteStepEnd returns where the next small step ends. It returns nil for a step that covers the rest of the range,
// also if the read fails, for the reason given at confirmLarge.
func (s *Store) deleteStepEnd(ctx context.Context, c *call, from, to []byte, began Revision) []byte {
	end, err := kvmachine.ReadContext(ctx, s.replica, func(m *kvmachine.Machine) ([]byte, error) {
		return kvmachine.DeleteStepEnd(m, c.hold, from, to, began)
	})
	if err != nil {
		return nil
	}
	return end
}
