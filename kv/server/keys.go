package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/api/txscope/turns"
	"github.com/ledgerkv/ledgerkv/internal/serve/service"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// maxReadBytes limits the result of one range, so that the response easily fits in a frame.
const maxReadBytes = rpc.DefaultMaxFrame / 2

// Reads are local here, because the service has already waited for their read level.

func get(ctx context.Context, store *kv.Store, args *rpc.GetArgs) (rpc.Message, error) {
	opts := args.GetOptions
	opts.Level = kv.Local
	r, err := store.GetWith(ctx, args.Key, opts)
	out := &rpc.GetResult{Found: err == nil, GetResult: r}
	if errors.Is(err, kv.ErrNotFound) {
		err = nil
	}
	return out, err
}

// rangeOver reads a range. It fails if the client has set no bound and the range is too large.
func rangeOver(ctx context.Context, store *kv.Store, args *rpc.RangeArgs) (rpc.Message, error) {
	opts := args.RangeOptions
	opts.Level = kv.Local
	if opts.MaxBytes == 0 || opts.MaxBytes > maxReadBytes {
		opts.MaxBytes = maxReadBytes
	}
	read := func() (kv.RangeResult, error) { return store.Range(ctx, opts) }
	if args.MaxBytes != 0 || args.Limit != 0 {
		r, err := budget.Paged(budget.From(ctx), read)
		return (*rpc.RangeResult)(&r), err
	}
	r, err := read()
	if err == nil && r.More {
		return nil, &rpc.Error{Code: rpc.CodeTooLarge, Field: "range", Problem: fmt.Sprintf(
			"the answer has more than %d bytes; set a limit or MaxBytes, and continue after the last key", maxReadBytes)}
	}
	return (*rpc.RangeResult)(&r), err
}

func remove(ctx context.Context, r *service.Request, store *kv.Store) (_ rpc.Message, err error) {
	var result kv.DeleteResult
	if r.Op == service.OpDelete {
		result, err = store.Delete(ctx, r.Key)
	} else {
		result, err = store.DeleteRange(ctx, r.From, r.To)
	}
	return (*rpc.DeleteResult)(&result), err
}

func swap(ctx context.Context, r *service.Request, store *kv.Store, args *rpc.SwapArgs) (rpc.Message, error) {
	result, err := store.CompareAndSwap(ctx, args.Key, kv.Revision(args.Expected), args.Value)
	if err == nil {
		err = r.CheckReplay(model.OpResult{Found: result.Found, Item: result.Current})
	}
	return (*rpc.SwapResult)(&result), err
}

func txn(ctx context.Context, r *service.Request, store *kv.Store, args *rpc.TxnArgs) (rpc.Message, error) {
	txn := args.Txn
	ctx = turns.WithCaller(ctx, turns.Ticket(args.Ticket), cmp.Or(r.User(), r.Address))
	r.Waited = r.Level != nil && args.Ticket != 0
	args.Ticket = 0 // The service may repeat the call.
	if r.Level != nil {
		txn.Level = kv.Local
	}
	txn.Reservation.Spans = r.Reservable(txn.Reservation.Spans)
	result, err := store.Txn(ctx, txn)
	if err == nil {
		err = r.CheckReplay(result.Results...)
	}
	return (*rpc.TxnResult)(&result), err
}

func raiseRevision(ctx context.Context, store *kv.Store, args *rpc.RaiseRevisionArgs) (rpc.Message, error) {
	revision, err := store.RaiseRevision(ctx, kv.Revision(args.Minimum))
	return &rpc.PutResult{Revision: uint64(revision)}, err
}
