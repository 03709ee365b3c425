package etcd

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// completeRanges rereads the ranges of a transaction that the store has truncated at
// kvlimit.MaxTxnReadBytes, because etcd's clients expect complete results.
func (s *Server) completeRanges(ctx context.Context, txn *model.Txn, result *model.TxnResult) error {
	r := rereader{store: s.store, before: result.Revision, after: result.Revision}
	if changes(result) {
		r.before--
	}
	err := r.walk(ctx, txn, result)
	if err != nil && r.before != r.after { // any other error would imply that nothing was written
		return fmt.Errorf("%w: %w", kv.ErrUncertain, err)
	}
	return err
}

// rereader reconstructs from the history the state that an operation of a transaction saw. A
// transaction writes a key at most once. So keys that earlier operations wrote are read at the
// revision after the transaction, and the others at the revision before it.
type rereader struct {
	store         *kv.Store
	before, after kv.Revision
	// written holds the spans that earlier operations have put or deleted.
	written []span
}

func (r *rereader) walk(ctx context.Context, txn *model.Txn, result *model.TxnResult) (err error) {
	ops := kvop.Branch(txn, result.Succeeded)
	for i := 0; i < len(ops) && err == nil; i++ {
		switch op, got := &ops[i], &result.Results[i]; op.Kind {
		case model.OpPut:
			from, to := interval(op.Key, nil)
			r.written = append(r.written, span{from, to})
		case model.OpDeleteRange:
			r.written = append(r.written, span{op.Range.From, op.Range.To})
		case model.OpTxn:
			err = r.walk(ctx, op.Txn, got.Txn)
		case model.OpRange:
			if got.Range.More && (op.Range.Limit == 0 || len(got.Range.Items) < op.Range.Limit) {
				got.Range.Items, err = r.read(ctx, op.Range)
				got.Range.Count = len(got.Range.Items)
			}
		}
	}
	return err
}

func (r *rereader) read(ctx context.Context, opts kv.RangeOptions) (items []kv.Item, err error) {
	whole := span{opts.From, opts.To}
	untouched := whole.without(r.written)
	for i, part := range slices.Concat(untouched, whole.without(untouched)) {
		opts.From, opts.To, opts.Level, opts.Revision = part.from, part.to, kv.Local, r.after
		if i < len(untouched) {
			opts.Revision = r.before
		}
		if opts.Revision == 0 { // the store was empty
			continue
		}
		found, err := r.store.Range(ctx, opts)
		if err != nil {
			return nil, err
		}
		items = append(items, found.Items...)
	}
	slices.SortFunc(items, func(a, b kv.Item) int { return bytes.Compare(a.Key, b.Key) })
	if opts.Reverse {
		slices.Reverse(items)
	}
	if opts.Limit > 0 {
		items = items[:min(len(items), opts.Limit)]
	}
	return items, nil
}
