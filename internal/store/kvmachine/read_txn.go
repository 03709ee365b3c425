package kvmachine

import (
	"context"
	"errors"
	"math"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/statemachine"
	"github.com/ledgerkv/ledgerkv/statemachine/btree"
)

// ReadTxn executes a read-only transaction on what the machine has applied; its Level is up to the
// caller. Unlike in the log, counts and descending ranges may visit any number of keys. It fails
// with *model.InvalidError if its gets return more than kvlimit.MaxTxnReadBytes, and otherwise as
// Range does. Safe from any goroutine.
func (m *Machine) ReadTxn(ctx context.Context, t model.Txn) (result model.TxnResult, err error) {
	r := &txnReader{machine: m, hold: budget.From(ctx),
		rangeBytes: kvlimit.MaxTxnReadBytes, getBytes: kvlimit.MaxTxnReadBytes}
	if err := r.openView(&t); err != nil {
		return model.TxnResult{}, err
	}
	defer func() { err = errors.Join(err, r.view.Close()) }()
	var taken branch
	err = m.readStep(r.hold, func() (err error) {
		taken, err = chooseBranch(r, &t, false)
		return err
	})
	if gets(taken.ops) < 2 {
		r.getBytes = math.MaxInt // a single get returns a value that fit in an entry
	}
	results := make([]model.OpResult, len(taken.ops))
	for i := range results {
		if err == nil {
			err = ctx.Err()
		}
		if err != nil {
			return model.TxnResult{}, err
		}
		if i%prefetchEntries == 0 {
			r.prefetch(taken.ops[i:])
		}
		err = r.readOp(ctx, &taken.ops[i], &results[i])
	}
	if err != nil {
		return model.TxnResult{}, err
	}
	result = *taken.result(&t, results, model.Revision(r.view.Revision()))
	result.Applied = r.applied
	return result, nil
}

// txnReader executes the operations of a read-only transaction.
type txnReader struct {
	machine *Machine
	view    statemachine.View
	applied model.Index
	// streams are those that the transaction compares.
	streams map[string]model.StreamInfo
	hold    *budget.Hold
	// rangeBytes and getBytes are how much ranges and gets may still return.
	rangeBytes, getBytes int
}

func (r *txnReader) get(key []byte, _ bool) (statemachine.Item, bool, error) { return r.view.Get(key) }

func (r *txnReader) scan(from, to []byte, fn func(statemachine.Item) bool) error {
	return r.view.Range(statemachine.RangeOptions{From: from, To: to}, fn)
}

// prefetch lets the in-memory engine overlap the cache misses of the first gets.
func (r *txnReader) prefetch(ops []model.Op) {
	memory, ok := r.machine.engine.(*btree.Engine)
	if !ok || len(ops) < minPrefetch {
		return
	}
	keys := make([][]byte, 0, prefetchEntries)
	for i := range ops[:min(len(ops), prefetchEntries)] {
		keys = append(keys, ops[i].Key)
	}
	memory.Prefetch(keys)
}

func (r *txnReader) readOp(ctx context.Context, op *model.Op, result *model.OpResult) (err error) {
	result.Kind = op.Kind
	if op.Kind == model.OpRange {
		result.Range, err = r.readRange(ctx, op.Range)
		return err
	}
	return r.machine.readStep(r.hold, func() error {
		item, found, err := r.view.Get(op.Key)
		if err != nil || !found {
			return err
		}
		if r.hold.Charge(1, len(item.Key)+len(item.Value)) {
			result.Found = true
			result.Item = copyItem(nil, item)
		}
		if r.getBytes -= itemBytes(len(item.Key), len(item.Value)); r.getBytes < 0 {
			return errTxnReads(kvlimit.MaxTxnReadBytes)
		}
		return nil
	})
}

func (r *txnReader) readRange(ctx context.Context, opts model.RangeOptions) (*model.RangeResult, error) {
	result := &model.RangeResult{}
	scan := newScan(r.view, r.hold, opts, result)
	scan.sink.budget, scan.sink.allowLargeFirst = r.rangeBytes, false
	err := scan.run(ctx, r.machine)
	r.rangeBytes = scan.sink.budget
	return result, err
}

// ChargeResults charges hold for what a transaction that writes would return if it were applied now,
// in either branch. The state machine can't charge it: every replica has to build the same result,
// whatever memory it has.
func ChargeResults(m *Machine, hold *budget.Hold, t *model.Txn) error {
	if !returnsItems(t) {
		return nil
	}
	view, err := m.view(model.Latest)
	if err != nil {
		return err
	}
	m.open.RUnlock()
	r := resultMeter{view: view, hold: hold, left: 2 * kvlimit.MaxTxnReadBytes}
	return errors.Join(m.readStep(hold, func() error { return r.txn(t) }), view.Close())
}

// returnsItems reports whether a transaction has a get or a range.
func returnsItems(t *model.Txn) bool {
	reads := func(op model.Op) bool {
		return op.Kind == model.OpGet || op.Kind == model.OpRange || (op.Kind == model.OpTxn && returnsItems(op.Txn))
	}
	return slices.ContainsFunc(t.Success, reads) || slices.ContainsFunc(t.Failure, reads)
}

// resultMeter measures the results of a transaction without copying them.
type resultMeter struct {
	view statemachine.View
	hold *budget.Hold
	// left is how much more the gets and ranges of a transaction can return.
	left int
}

func (r *resultMeter) txn(t *model.Txn) error {
	for _, ops := range [...][]model.Op{t.Success, t.Failure} {
		for i := 0; i < len(ops) && r.left > 0; i++ {
			if err := r.op(&ops[i]); err != nil {
				return err
			}
		}
	}
	return nil
}

func (r *resultMeter) op(op *model.Op) error {
	switch op.Kind {
	case model.OpTxn:
		return r.txn(op.Txn)
	case model.OpGet:
		item, found, err := r.view.Get(op.Key)
		if found {
			r.charge(resultBytes(item, false))
		}
		return err
	case model.OpRange:
		from, to := op.Range.Bounds()
		if op.Range.CountOnly || isEmpty(from, to) {
			return nil
		}
		items, keysOnly := 0, op.Range.KeysOnly
		keys := statemachine.RangeOptions{From: from, To: to, Reverse: op.Range.Reverse, KeysOnly: keysOnly}
		return r.view.Range(keys, func(item statemachine.Item) bool {
			r.charge(resultBytes(item, keysOnly))
			items++
			return r.left > 0 && items != op.Range.Limit
		})
	}
	return nil
}

func (r *resultMeter) charge(bytes int) {
	r.left -= bytes
	r.hold.Charge(1, bytes-kvlimit.ItemOverheadBytes)
}
