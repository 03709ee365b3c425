package kvmachine

import (
	"context"
	"errors"
	"math"

	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// ReadTxn executes a read-only transaction on what the machine has applied; its Level is up to the
// caller. Unlike in the log, counts and descending ranges may visit any number of keys. It fails
// with *model.InvalidError if its gets return more than model.MaxTxnReadBytes, and otherwise as
// Range does. Safe from any goroutine.
func (m *Machine) ReadTxn(ctx context.Context, t model.Txn) (result model.TxnResult, err error) {
	view, err := m.view(model.Latest)
	if err != nil {
		return model.TxnResult{}, err
	}
	m.open.RUnlock()
	defer func() { err = errors.Join(err, view.Close()) }()
	r := &txnReader{machine: m, view: view, rangeBytes: model.MaxTxnReadBytes, getBytes: model.MaxTxnReadBytes}
	var taken branch
	err = m.ifOpen(func() (err error) {
		taken, err = chooseBranch(r, &t)
		return err
	})
	if gets(taken.ops) < 2 {
		r.getBytes = math.MaxInt // a single one returns what came in an entry
	}
	results := make([]model.OpResult, len(taken.ops))
	for i := range results {
		if err == nil {
			err = ctx.Err()
		}
		if err != nil {
			return model.TxnResult{}, err
		}
		err = r.readOp(ctx, &taken.ops[i], &results[i])
	}
	if err != nil {
		return model.TxnResult{}, err
	}
	result = *taken.result(&t, results, model.Revision(view.Revision()))
	result.Applied = model.Index(view.Applied())
	return result, nil
}

// txnReader executes the operations of a read-only transaction.
type txnReader struct {
	machine *Machine
	view    statemachine.View
	// rangeBytes and getBytes are how much ranges and gets may still return.
	rangeBytes, getBytes int
}

func (r *txnReader) get(key []byte) (statemachine.Item, bool, error) { return r.view.Get(key) }

func (r *txnReader) scan(from, to []byte, fn func(statemachine.Item) bool) error {
	return r.view.Range(statemachine.RangeOptions{From: from, To: to}, fn)
}

func (r *txnReader) readOp(ctx context.Context, op *model.Op, result *model.OpResult) (err error) {
	result.Kind = op.Kind
	if op.Kind == model.OpRange {
		result.Range, err = r.readRange(ctx, op.Range)
		return err
	}
	return r.machine.ifOpen(func() error {
		item, found, err := r.view.Get(op.Key)
		if err != nil || !found {
			return err
		}
		result.Found, result.Item = true, ownItem(item, false)
		if r.getBytes -= itemBytes(len(item.Key), len(item.Value)); r.getBytes < 0 {
			return errTxnReads(model.MaxTxnReadBytes)
		}
		return nil
	})
}

func (r *txnReader) readRange(ctx context.Context, opts model.RangeOptions) (*model.RangeResult, error) {
	result := &model.RangeResult{}
	scan := newScan(r.view, opts, result)
	scan.sink.budget, scan.sink.allowLargeFirst = r.rangeBytes, false
	err := scan.run(ctx, r.machine)
	r.rangeBytes = scan.sink.budget
	return result, err
}
