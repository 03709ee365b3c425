package kvmachine

import (
	"cmp"
	"errors"
	"fmt"
	"math"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// txn executes a transaction. Comparisons see the state before it. Each operation sees the effects
// of the earlier ones.
func (s *applier) txn(t *model.Txn) (data any, err error) {
	ahead := s.reservations.ahead(model.LeaseID(s.command.session.ID), t)
	taken, err := chooseBranch(s, t, ahead > 0)
	refusal, refused := errors.AsType[*model.InvalidError](err)
	if err != nil && !refused {
		return nil, err
	}
	if err := s.settleReservation(&t.Reservation, !refused && !taken.succeeded); err != nil {
		return nil, err
	}
	if refused {
		return refusal, nil
	}
	data, err = s.executeBranch(t, &taken)
	if result, ok := data.(*model.TxnResult); ok {
		result.Ahead = ahead
	}
	return data, err
}

// executeBranch executes the operations of the branch that a transaction has taken.
func (s *applier) executeBranch(t *model.Txn, taken *branch) (data any, err error) {
	ops := taken.ops
	s.prefetchOps(ops)
	// All checks that can refuse the transaction come before its first write, because a batch can't
	// be rolled back.
	ops, refusal, err := s.resolveKept(ops)
	if refusal != nil || err != nil {
		return refusal, err
	}
	if refusal, err := s.refuseLeases(taken.ops...); refusal != nil || err != nil { // A kept lease gains no key.
		return refusal, err
	}
	if refusal := s.refuseStreams(ops); refusal != nil {
		return refusal, nil
	}
	if refusal, err := s.refuseHeld(ops); refusal != nil || err != nil {
		return refusal, err
	}
	ops, refusal, err = s.resolveAdds(ops)
	if refusal != nil || err != nil {
		return refusal, err
	}
	if refusal, err := s.refuseQuota(ops...); refusal != nil || err != nil {
		return refusal, err
	}
	limit := kvlimit.MaxTxnReadBytes
	if s.command.session.ID != 0 { // the result is kept, by every replica
		limit, s.noWaiter = kvlimit.MaxSessionReadBytes, false
	}
	if refusal, err := s.refuseReads(ops, limit); refusal != nil || err != nil {
		return refusal, err
	}
	if refusal, err := s.refuseVisits(ops); refusal != nil || err != nil {
		return refusal, err
	}
	if s.noWaiter {
		return nil, s.writes(ops)
	}
	results := make([]model.OpResult, len(ops))
	rangeBytes := limit
	for i := range ops {
		if i > 0 && i%prefetchEntries == 0 {
			s.prefetchOps(ops[i:])
		}
		if err := s.executeOp(&ops[i], &results[i], &rangeBytes); err != nil {
			return nil, err
		}
		if taken.ops[i].Kind == model.OpAdd {
			results[i] = model.OpResult{Kind: model.OpAdd, Sum: ops[i].Delta}
		}
		s.returned += len(results[i].Item.Value)
	}
	s.returned += limit - rangeBytes
	return taken.result(t, results, model.Revision(s.revision)), nil
}

// writes executes only the writes of a branch. Results can be thousands of times as large as their
// entry, and a restart applies thousands of entries at a time.
func (s *applier) writes(ops []model.Op) (err error) {
	for i := 0; i < len(ops) && err == nil; i++ {
		if i > 0 && i%prefetchEntries == 0 {
			s.prefetchOps(ops[i:])
		}
		switch op := &ops[i]; op.Kind {
		case model.OpPut:
			err = s.put(op)
		case model.OpNextRevision:
			s.advanced = false
		case model.OpDelete, model.OpDeleteRange:
			_, _, err = s.delete(op, math.MaxUint64)
		case model.OpAppend, model.OpSetRetention, model.OpSetDefaultRetention, model.OpDeleteStream, model.OpTrimStream:
			err = s.streamOp(op, &model.OpResult{})
		}
	}
	return err
}

// headBatch is a batch that knows an item's other fields, and the size of its value, without reading the value.
type headBatch interface {
	Head(key []byte) (statemachine.Item, bool, error)
	ValueSize(key []byte) (int, bool, error)
}

func (s *applier) get(key []byte, withValue bool) (statemachine.Item, bool, error) {
	if batch, ok := s.batch.(headBatch); ok && !withValue {
		return batch.Head(key)
	}
	return s.batch.Get(key)
}

func (s *applier) scan(from, to []byte, fn func(statemachine.Item) bool) error {
	return s.batch.Range(from, to, fn)
}

func (s *applier) executeOp(op *model.Op, result *model.OpResult, rangeBytes *int) (err error) {
	result.Kind = op.Kind
	switch op.Kind {
	case model.OpPut:
		return s.put(op)
	case model.OpNextRevision:
		s.advanced = false
		return nil
	case model.OpDelete, model.OpDeleteRange:
		result.Deleted, _, err = s.delete(op, math.MaxUint64)
		return err
	case model.OpAppend, model.OpSetRetention, model.OpSetDefaultRetention, model.OpDeleteStream, model.OpTrimStream:
		return s.streamOp(op, result)
	case model.OpGet:
		item, found, err := s.batch.Get(op.Key)
		if found && err == nil {
			result.Found, result.Item = true, ownItem(item, false)
		}
		return err
	}
	result.Range, err = s.readRange(op.Range, rangeBytes)
	return err
}

// refuseReads refuses a branch whose gets would return more than limit, since every replica holds
// the result in memory. A single get never exceeds MaxTxnReadBytes.
func (s *applier) refuseReads(ops []model.Op, limit int) (refusal any, err error) {
	if n := gets(ops); n == 0 || n == 1 && limit == kvlimit.MaxTxnReadBytes {
		return nil, nil
	}
	total := 0
	// The sizes that earlier operations wrote or read, by key. The map is never iterated over.
	sizes := map[string]int{}
	for i := range ops {
		op := &ops[i]
		switch op.Kind {
		case model.OpPut:
			sizes[string(op.Key)] = itemBytes(len(op.Key), len(op.Value))
		case model.OpGet:
			size, ok := sizes[string(op.Key)]
			if !ok {
				item, found, err := s.batch.Get(op.Key)
				if err != nil {
					return nil, err
				}
				if found {
					size = itemBytes(len(item.Key), len(item.Value))
				}
				sizes[string(op.Key)] = size
			}
			if total += size; total > limit { // the others need not be read
				return errTxnReads(limit), nil
			}
		}
	}
	return nil, nil
}

// errTxnReads refuses a transaction for the size of its gets' results.
func errTxnReads(limit int) *model.InvalidError {
	return &model.InvalidError{Field: "transaction", Err: model.ErrTooLarge,
		Problem: fmt.Sprintf("expected its gets to return at most %d bytes, found more", limit)}
}

// gets counts the gets of a branch.
func gets(ops []model.Op) (n int) {
	for i := range ops {
		if ops[i].Kind == model.OpGet {
			n++
		}
	}
	return n
}

// refuseVisits refuses a branch whose deletes and ranges would visit more than MaxTxnVisits keys.
// Ascending ranges that return what they visit are limited by that. Only the state before the
// transaction and the operations count, so that all replicas agree.
func (s *applier) refuseVisits(ops []model.Op) (refusal any, err error) {
	left, puts := kvlimit.MaxTxnVisits, 0
	for i := range ops {
		switch op := &ops[i]; {
		case op.Kind == model.OpPut:
			puts++
		case op.Kind == model.OpDeleteRange || op.Kind == model.OpRange && (op.Range.CountOnly || op.Range.Reverse):
			n, err := s.visits(&op.Range, puts, left+1)
			if err != nil {
				return nil, err
			}
			if left -= n; left < 0 {
				return &model.InvalidError{Field: "transaction", Err: model.ErrTooLarge,
					Problem: fmt.Sprintf("expected its counts, descending ranges and deletes of ranges "+
						"to visit at most %d keys, found more by operation %d: "+
						"give counts a limit, read outside the transaction, or delete in parts",
						kvlimit.MaxTxnVisits, i+1)}, nil
			}
		}
	}
	return nil, nil
}

// visits returns what a range adds to MaxTxnVisits, at most bound. puts is the number of puts
// before it in its branch.
func (s *applier) visits(opts *model.RangeOptions, puts, bound int) (int, error) {
	if opts.CountOnly && opts.Limit > 0 {
		bound = min(bound, opts.Limit)
	}
	from, to := opts.Bounds()
	if puts >= bound || isEmpty(from, to) {
		return min(puts, bound), nil
	}
	n, err := countUpTo(s, from, to, bound-puts)
	return puts + n, err
}

// readRange reads a range from the batch and subtracts what it returns from budget, in bytes. It
// stops when that is used up.
func (s *applier) readRange(opts model.RangeOptions, budget *int) (*model.RangeResult, error) {
	from, to := opts.Bounds()
	result := &model.RangeResult{}
	if isEmpty(from, to) {
		return result, nil
	}
	if opts.CountOnly {
		limit := min(cmp.Or(opts.Limit, math.MaxInt), math.MaxInt-1)
		n, err := countUpTo(s, from, to, limit+1)
		result.Count = min(n, limit)
		result.More = n > limit
		return result, err
	}
	visit := s.batch.Range
	if opts.Reverse {
		batch, ok := s.batch.(descendingBatch)
		if !ok {
			return nil, fmt.Errorf("kvmachine: expected an engine whose batches read in descending order, found %T", s.batch)
		}
		visit = batch.Descend
	}
	sink := rangeSink{opts: opts, result: result, budget: *budget}
	err := visit(from, to, sink.add)
	*budget = sink.budget
	return result, err
}

// descendingBatch is a batch that can read a range backwards, as those of both engines can.
type descendingBatch interface {
	Descend(from, to []byte, fn func(statemachine.Item) bool) error
}
