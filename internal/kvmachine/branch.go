package kvmachine

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// state is what the comparisons of a transaction see: a batch before its writes, or a view.
type state interface {
	get(key []byte) (statemachine.Item, bool, error)
	scan(from, to []byte, fn func(statemachine.Item) bool) error
}

// branch is what a transaction executes. As all comparisons see the state before it, those of
// nested transactions, too, that is known before the first operation.
type branch struct {
	succeeded bool
	// ops are the operations in order, those of the branch taken in the place of each nested
	// transaction, and nested says for each of these, in order, whether its comparisons held.
	ops    []model.Op
	nested []bool
}

// chooseBranch fails with *model.InvalidError if the comparisons of intervals visit more than
// model.MaxTxnVisits keys.
func chooseBranch(s state, t *model.Txn) (branch, error) {
	visits := model.MaxTxnVisits
	succeeded, err := holds(s, t.Compares, &visits)
	b := branch{succeeded: succeeded, ops: t.Branch(succeeded)}
	if err != nil || !slices.ContainsFunc(b.ops, func(op model.Op) bool { return op.Kind == model.OpTxn }) {
		return b, err
	}
	ops := b.ops
	b.ops = nil
	return b, b.add(s, ops, &visits)
}

func (b *branch) add(s state, ops []model.Op, visits *int) error {
	for i := range ops {
		if ops[i].Kind != model.OpTxn {
			b.ops = append(b.ops, ops[i])
			continue
		}
		succeeded, err := holds(s, ops[i].Txn.Compares, visits)
		b.nested = append(b.nested, succeeded)
		if err == nil {
			err = b.add(s, ops[i].Txn.Branch(succeeded), visits)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// result makes a transaction's result of those of its operations, which have the places of b.ops.
func (b *branch) result(t *model.Txn, results []model.OpResult, revision model.Revision) *model.TxnResult {
	for i := range results {
		if r := results[i].Range; r != nil {
			r.Revision = revision
		}
	}
	if len(b.nested) == 0 {
		return &model.TxnResult{Revision: revision, Succeeded: b.succeeded, Results: results}
	}
	return nest(t, b.succeeded, &b.nested, &results, revision)
}

// nest takes a transaction's part from the beginning of nested and results.
func nest(t *model.Txn, succeeded bool, nested *[]bool, results *[]model.OpResult, revision model.Revision) *model.TxnResult {
	ops := t.Branch(succeeded)
	out := &model.TxnResult{Revision: revision, Succeeded: succeeded, Results: make([]model.OpResult, len(ops))}
	for i := range ops {
		if ops[i].Kind == model.OpTxn {
			held := (*nested)[0]
			*nested = (*nested)[1:]
			out.Results[i] = model.OpResult{Kind: model.OpTxn, Txn: nest(ops[i].Txn, held, nested, results, revision)}
			continue
		}
		out.Results[i] = (*results)[0]
		*results = (*results)[1:]
	}
	return out
}

// holds reports whether all comparisons hold. It reads each key once, as values may be large. Those
// of intervals come last, in their order, so that every replica subtracts the same from visits.
func holds(s state, compares []model.Compare, visits *int) (bool, error) {
	byKey := func(a, b model.Compare) int { return bytes.Compare(a.Key, b.Key) }
	sorted := compares
	if !slices.IsSortedFunc(sorted, byKey) {
		sorted = slices.SortedFunc(slices.Values(compares), byKey)
	}
	var item statemachine.Item
	var found bool
	var read *model.Compare // whose key item is
	intervals := false
	for i := range sorted {
		c := &sorted[i]
		if intervals = intervals || c.Interval; c.Interval {
			continue
		}
		if read == nil || !bytes.Equal(c.Key, read.Key) {
			var err error
			if item, found, err = s.get(c.Key); err != nil {
				return false, err
			}
			read = c
		}
		if !c.Holds(borrowItem(item), found) {
			return false, nil
		}
	}
	for i := 0; intervals && i < len(compares); i++ {
		if c := &compares[i]; c.Interval {
			if held, err := holdsForAll(s, c, visits); !held || err != nil {
				return false, err
			}
		}
	}
	return true, nil
}

// holdsForAll compares the keys of an interval.
func holdsForAll(s state, c *model.Compare, visits *int) (held bool, err error) {
	from, to := c.Bounds()
	none, held := true, true
	if !isEmpty(from, to) {
		err = s.scan(from, to, func(item statemachine.Item) bool {
			none, held = false, c.Holds(borrowItem(item), true)
			*visits--
			return held && *visits >= 0
		})
	}
	if *visits < 0 && err == nil {
		err = &model.InvalidError{Field: "transaction", Err: model.ErrTooLarge,
			Problem: fmt.Sprintf("expected its comparisons of intervals to visit at most %d keys, found more", model.MaxTxnVisits)}
	}
	if none {
		held = c.Holds(model.Item{}, false)
	}
	return held, err
}
