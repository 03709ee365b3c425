package importer

import (
	"context"
	"errors"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// batchOps bounds the operations of a transaction with several revisions.
const batchOps = 4096

// batch collects revisions that are written in one transaction, and so with one flush.
type batch struct {
	revisions  [][]model.Op
	ops, bytes int
}

// add queues the operations of one revision. It first writes the batch if they don't fit.
func (w *writer) add(ctx context.Context, ops []model.Op) error {
	bytes := 0
	for i := range ops {
		bytes += w.bytesOf(&ops[i])
		w.largest = max(w.largest, len(ops[i].Key)+len(ops[i].Value))
	}
	if b := &w.batch; b.ops+len(ops) > batchOps || b.bytes+bytes > txnBytes {
		if err := w.flush(ctx); err != nil {
			return err
		}
	}
	w.batch = batch{append(w.batch.revisions, ops), w.batch.ops + len(ops) + 1, w.batch.bytes + bytes}
	return nil
}

// bytesOf returns what an operation adds to a transaction.
func (w *writer) bytesOf(op *model.Op) int {
	if w.follows {
		return 2*len(op.Key) + len(op.Value) // A comparison repeats the key.
	}
	return len(op.Key) + len(op.Value)
}

// flush writes the batch. Combining revisions needs the same right as raising the revision. Without it,
// each revision is its own transaction.
func (w *writer) flush(ctx context.Context) error {
	if err := w.renewLogin(ctx); err != nil {
		return err
	}
	b := w.batch
	w.batch = batch{}
	if w.raised && len(b.revisions) > 1 {
		ops := make([]model.Op, 0, b.ops)
		for _, revision := range b.revisions {
			if len(ops) > 0 {
				ops = append(ops, model.NextRevision())
			}
			ops = append(ops, revision...)
		}
		// Near a limit or a quota, the store may refuse revisions together that it accepts one by one.
		err := w.commit(ctx, ops)
		if errors.Is(err, errUncertain) || (!errors.Is(err, model.ErrTooLarge) && !errors.Is(err, model.ErrQuota)) {
			return err
		}
	}
	for _, ops := range b.revisions {
		if err := w.write(ctx, ops); err != nil {
			return err
		}
	}
	return nil
}

// write executes operations in as few transactions as the store's limits allow.
func (w *writer) write(ctx context.Context, ops []model.Op) error {
	most := kvlimit.MaxOps
	if w.follows {
		most-- // for the mark
	}
	for len(ops) > 0 {
		n := 0
		for size := 0; n < min(len(ops), most); n++ {
			if size += w.bytesOf(&ops[n]); size > txnBytes && n > 0 {
				break
			}
		}
		if err := w.commit(ctx, ops[:n]); err != nil {
			return err
		}
		ops = ops[n:]
	}
	return nil
}
