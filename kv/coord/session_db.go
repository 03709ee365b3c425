package coord

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/api/scan/paging"
	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/internal/api/session/once"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Range, Watch and Grant are those of the embedded Store.
var _ model.DB = (*Session)(nil)

// Get reads the newest value of key, linearizably. It fails with model.ErrNotFound if the key does
// not exist.
func (s *Session) Get(ctx context.Context, key []byte) (model.Item, error) {
	result, err := s.GetWith(ctx, key, model.GetOptions{})
	return result.Item, err
}

// GetWith is like Get, but opts can select a revision or a read level; see model.DB.
func (s *Session) GetWith(ctx context.Context, key []byte, opts model.GetOptions) (model.GetResult, error) {
	if db, ok := s.Store.(model.DB); ok {
		return db.GetWith(ctx, key, opts)
	}
	if err := model.ValidateKey(key); err != nil {
		return model.GetResult{}, err
	}
	r, err := s.Store.Range(ctx, model.RangeOptions{
		From: key, To: slices.Concat(key, []byte{0}), Revision: opts.Revision, Level: opts.Level,
	})
	item, err := first(r, err)
	return model.GetResult{Item: item, Revision: r.Revision, Applied: r.Applied}, err
}

// Txn executes a transaction, exactly once. A transaction that has a write operation may read at
// most 64 KiB.
//
// Txn retries while the outcome is unknown. It fails with kv.ErrUncertain only if it has to stop
// retrying. Txn stops when ctx ends, the session ends, the store is closed or has failed, or a node
// refuses the retry.
func (s *Session) Txn(ctx context.Context, txn model.Txn) (model.TxnResult, error) {
	if txn.ReadOnly() {
		return s.Store.Txn(ctx, txn)
	}
	if w, _ := once.MarkOf(&txn); w.ID != 0 { // Another session has numbered the write; see underlyingStore.
		return s.Store.Txn(ctx, txn)
	}
	return write(ctx, s, func(ctx context.Context) (model.TxnResult, error) { return s.commit(ctx, txn) })
}

// Delete removes key, exactly once. Deleting a missing key is not an error.
func (s *Session) Delete(ctx context.Context, key []byte) (model.DeleteResult, error) {
	return s.delete(ctx, model.Delete(key))
}

// DeleteRange removes the keys in [from, to). If "to" is empty, the range has no upper bound. Up to
// 131,072 keys are removed at one revision. A larger range is removed in small steps,
// in ascending key order. Each step happens exactly once. Removing a range in steps requires the
// right to read the keys, in addition to the right to write them. If a step fails after earlier
// steps have removed keys, the error matches kv.ErrUncertain.
func (s *Session) DeleteRange(ctx context.Context, from, to []byte) (model.DeleteResult, error) {
	return s.deleteRange(ctx, model.DeleteRange(from, to))
}

// DeletePrefix is like [Session.DeleteRange], but removes the keys that begin with prefix. An empty
// prefix selects all keys.
func (s *Session) DeletePrefix(ctx context.Context, prefix []byte) (model.DeleteResult, error) {
	return s.deleteRange(ctx, model.DeletePrefix(prefix))
}

func (s *Session) delete(ctx context.Context, op model.Op) (model.DeleteResult, error) {
	if err := op.Validate(); err != nil {
		return model.DeleteResult{}, err
	}
	r, err := s.Txn(ctx, model.Do(op))
	if err != nil {
		return model.DeleteResult{}, err
	}
	return model.DeleteResult{Revision: r.Revision, Deleted: r.Results[0].Deleted}, nil
}

func (s *Session) deleteRange(ctx context.Context, op model.Op) (model.DeleteResult, error) {
	return paging.Delete(ctx, op, s.Store.Range, s.delete)
}

// CompareAndSwap sets key to value, exactly once, if the key's mod revision equals expected. Set
// expected to 0 to require that the key does not exist. If the comparison fails and the key exists,
// the result's Current field holds the key's item.
func (s *Session) CompareAndSwap(
	ctx context.Context, key []byte, expected model.Revision, value []byte,
) (model.SwapResult, error) {
	if err := model.ValidateKey(key); err != nil {
		return model.SwapResult{}, err
	}
	for {
		r, err := s.Txn(ctx, model.If(model.ModRevision(key).Equals(expected)).Then(model.Put(key, value)))
		if err != nil || r.Succeeded {
			return model.SwapResult{Swapped: r.Succeeded, Revision: r.Revision}, err
		}
		// The item is read separately, because it may be larger than a result that the store keeps.
		now, err := s.GetWith(ctx, key, model.GetOptions{Level: model.AtLeastRevision(r.Revision)})
		if err != nil && !errors.Is(err, model.ErrNotFound) {
			return model.SwapResult{}, err
		}
		if now.Item.ModRevision != expected {
			return model.SwapResult{Revision: now.Revision, Found: err == nil, Current: now.Item}, nil
		}
	}
}

// KeepAlive renews a lease, and retries while the outcome of the renewal is unknown. You don't need
// to call KeepAlive for the session's own lease, which is renewed automatically.
func (s *Session) KeepAlive(ctx context.Context, id model.LeaseID) error {
	return once.RetryUncertain(ctx, func() error { return s.Store.KeepAlive(ctx, id) })
}

// Revoke ends a lease and deletes its keys. While the session is alive, the revocation happens
// exactly once. That guarantee does not cover the session's own lease, which you should end with
// Close. Revoke fails with model.ErrLeaseNotFound if the lease does not exist.
func (s *Session) Revoke(ctx context.Context, id model.LeaseID) error {
	if id != s.id {
		_, err := write(ctx, s, func(ctx context.Context) (struct{}, error) {
			return struct{}{}, s.Store.Revoke(ctx, id)
		})
		if !errors.Is(err, model.ErrSessionEnded) || errors.Is(err, errUncertain) {
			return err
		}
	}
	return s.Store.Revoke(ctx, id)
}

// write executes a write of the session exactly once.
func write[T any](ctx context.Context, s *Session, do func(context.Context) (T, error)) (result T, err error) {
	w, err := s.begin(ctx)
	if err != nil {
		return result, err
	}
	defer s.writes.End(w)
	result, err = once.Resolve(ctx, w, do)
	return result, s.endIfRefused(ctx, err)
}

// begin numbers a write. It waits while too many are in progress.
func (s *Session) begin(ctx context.Context) (session.Write, error) {
	s.mu.Lock()
	ended := s.ended
	s.mu.Unlock()
	if ended == nil {
		w, err := s.writes.Begin(ctx, s.done)
		if !errors.Is(err, model.ErrSessionEnded) {
			return w, err
		}
	}
	return session.Write{}, s.endedError()
}

// endedError is the error of a write that finds the session ended.
func (s *Session) endedError() error { return fmt.Errorf("%w: %w", model.ErrSessionEnded, s.Err()) }

// ReportJobs passes a report on to the session's store, if that is a model.DB.
func (s *Session) ReportJobs(ctx context.Context, report model.JobReport) error {
	if db, ok := s.Store.(model.DB); ok {
		return db.ReportJobs(ctx, report)
	}
	return kvop.ValidateJobs(report)
}
