package importer

import (
	"context"
	"errors"

	"github.com/ledgerkv/ledgerkv/internal/api/kvlimit"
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
		size := len(ops[i].Key) + len(ops[i].Value)
		bytes += size
		w.largest = max(w.largest, size)
	}
	if b := &w.batch; b.ops+len(ops) > batchOps || b.bytes+bytes > txnBytes {
		if err := w.flush(ctx); err != nil {
			return err
		}
	}
	w.batch = batch{append(w.batch.revisions, ops), w.batch.ops + len(ops) + 1, w.batch.bytes + bytes}
	return nil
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
			ops = append(append(ops, revision...), model.NextRevision())
		}
		// Near a limit or a quota, the store may refuse revisions together that it accepts one by one.
		_, err := w.session.Txn(ctx, model.Do(ops...))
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
	for len(ops) > 0 {
		n := 0
		for size := 0; n < min(len(ops), kvlimit.MaxOps); n++ {
			if size += len(ops[n].Key) + len(ops[n].Value); size > txnBytes && n > 0 {
				break
			}
		}
		if _, err := w.session.Txn(ctx, model.Do(ops[:n]...)); err != nil {
			return err
		}
		ops = ops[n:]
	}
	return nil
}
