package kvmachine

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// state is what the comparisons of a transaction see: a batch before its writes, or a view.
type state interface {
	// get may leave out the item's key and value, unless withValue is set.
	get(key []byte, withValue bool) (statemachine.Item, bool, error)
	scan(from, to []byte, fn func(statemachine.Item) bool) error
	counter() (partCounter, bool)
	// streamNumber returns the property of a stream that c compares.
	streamNumber(c *model.Compare) uint64
}

// branch is what a transaction executes. It is known before the first operation, because all
// comparisons, including nested ones, see the state before the transaction.
type branch struct {
	succeeded bool
	// ops are the operations in order, with each nested transaction replaced by its chosen branch.
	// nested records, for each nested transaction in order, whether its comparisons held.
	ops    []model.Op
	nested []bool
}

// chooseBranch fails with *model.InvalidError if the comparisons of intervals visit more than
// kvlimit.MaxTxnVisits keys. A transaction that yields takes its failure branch.
func chooseBranch(s state, t *model.Txn, yields bool) (b branch, err error) {
	visits := kvlimit.MaxTxnVisits
	if !yields {
		b.succeeded, err = holds(s, t.Compares, &visits)
	}
	b.ops = kvop.Branch(t, b.succeeded)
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
			err = b.add(s, kvop.Branch(ops[i].Txn, succeeded), visits)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// result builds a transaction's result. results has an element for each of b.ops.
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

// nest builds one transaction's result, consuming elements from the front of nested and results.
func nest(
	t *model.Txn, succeeded bool, nested *[]bool, results *[]model.OpResult, revision model.Revision,
) *model.TxnResult {
	ops := kvop.Branch(t, succeeded)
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

// holds reports whether all comparisons hold. It reads each value at most once, as values may be large.
// Comparisons of intervals come last, in their given order, so that every replica subtracts the
// same amount from visits.
func holds(s state, compares []model.Compare, visits *int) (bool, error) {
	var few [8]*model.Compare
	points := few[:0]
	for i := range compares {
		if !compares[i].Interval {
			points = append(points, &compares[i])
		}
	}
	intervals := len(points) < len(compares)
	slices.SortFunc(points, func(a, b *model.Compare) int { return bytes.Compare(a.Key, b.Key) })
	var item statemachine.Item
	var found, hasValue bool
	var read *model.Compare // the comparison for whose key item was read
	for _, c := range points {
		if c.Target.OnStreams() {
			if !countHolds(c, s.streamNumber(c)) {
				return false, nil
			}
			continue
		}
		needsValue := c.Target == kvop.TargetValue
		if read == nil || !bytes.Equal(c.Key, read.Key) || (needsValue && !hasValue) {
			var err error
			if item, found, err = s.get(c.Key, needsValue); err != nil {
				return false, err
			}
			read, hasValue = c, needsValue
		}
		if !kvop.Holds(*c, borrowItem(item), found) {
			return false, nil
		}
	}
	for i := 0; intervals && i < len(compares); i++ {
		var each, count *model.Compare
		switch c := &compares[i]; {
		case !c.Interval:
			continue
		case c.Target == kvop.TargetCount:
			count = c
		case i+1 < len(compares) && countsKeysOf(&compares[i+1], c):
			i++
			each, count = c, &compares[i]
		default:
			each = c
		}
		if held, err := holdsForInterval(s, each, count, visits); !held || err != nil {
			return false, err
		}
	}
	return true, nil
}

// countsKeysOf reports whether count is a count of the interval that c compares.
func countsKeysOf(count, c *model.Compare) bool {
	return count.Target == kvop.TargetCount && count.Interval &&
		bytes.Equal(count.Key, c.Key) && bytes.Equal(count.To, c.To)
}

// holdsForInterval compares each key of an interval, and their number, in one scan that stops as soon
// as the outcome is known. One of the comparisons may be nil.
func holdsForInterval(s state, each, count *model.Compare, visits *int) (held bool, err error) {
	from, to := kvop.CompareBounds(*cmp.Or(each, count))
	keys, held := uint64(0), true
	switch {
	case isEmpty(from, to):
	case each == nil:
		// One key more than the operand decides the outcome. The keys up to there are charged as visits, also if the
		// engine has not read them, because every replica and release must refuse the same transactions.
		var n int
		n, err = countUpTo(s, from, to, int(min(count.Number, uint64(*visits)))+1)
		keys = uint64(n)
		*visits -= n
	default:
		err = s.scan(from, to, func(item statemachine.Item) bool {
			keys++
			*visits--
			held = kvop.Holds(*each, borrowItem(item), true)
			if count != nil && keys > count.Number && !countHolds(count, keys) {
				return false // More keys would not change the count's outcome.
			}
			return held && *visits >= 0
		})
	}
	if *visits < 0 && err == nil {
		err = &model.InvalidError{Field: "transaction", Err: model.ErrTooLarge, Problem: fmt.Sprintf(
			"expected its comparisons of intervals to visit at most %d keys, found more in the one from %.256q: "+
				"split it into transactions that read fewer keys", kvlimit.MaxTxnVisits, from)}
	}
	if keys == 0 && each != nil {
		held = kvop.Holds(*each, model.Item{}, false)
	}
	return held && (count == nil || countHolds(count, keys)), err
}

// countHolds reports whether a count comparison holds for a number of keys. It also compares the
// numeric properties of streams.
func countHolds(c *model.Compare, keys uint64) bool {
	switch c.Operator {
	case kvop.Equal:
		return keys == c.Number
	case kvop.NotEqual:
		return keys != c.Number
	case kvop.Less:
		return keys < c.Number
	}
	return keys > c.Number
}
