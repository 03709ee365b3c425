package server

import (
	"context"
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/kvmachine"
	"github.com/ledgerkv/ledgerkv/internal/wire/rpc"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
)

// maxReadBytes bounds what one range returns, so that its answer fits a frame with room to spare.
const maxReadBytes = rpc.DefaultMaxFrame / 2

// storeVerb carries out a verb of a key-value group.
func (h handler) storeVerb(ctx context.Context, g *served, call *rpc.Call) (rpc.Message, error) {
	switch call.Verb {
	case rpc.VerbGet:
		return h.get(ctx, g, call)
	case rpc.VerbRange:
		return h.rangeOver(ctx, g, call)
	case rpc.VerbHash:
		return h.hash(ctx, g, call)
	case rpc.VerbTxn:
		return h.txn(ctx, g, call)
	case rpc.VerbWatch:
		return nil, h.watch(ctx, g, call)
	case rpc.VerbAccess:
		return h.access(ctx, g)
	case rpc.VerbChangeAccess:
		if err := h.awaitServer(ctx, g, call); err != nil {
			return nil, err
		}
		return h.changeAccess(ctx, g, call)
	case rpc.VerbPut, rpc.VerbDelete, rpc.VerbSwap, rpc.VerbCompact, rpc.VerbGrant, rpc.VerbRenew, rpc.VerbRevoke, rpc.VerbLeases:
		if err := h.awaitServer(ctx, g, call); err != nil {
			return nil, err
		}
		return h.write(ctx, g.Store, call)
	}
	return nil, &rpc.Error{Code: rpc.CodeUnsupported, Field: "verb", Problem: fmt.Sprintf("this node does not know %v; upgrade it", call.Verb)}
}

// write carries out a verb that changes the store, or reads its leases. REQUIRES: this node leads,
// as far as it knows.
func (h handler) write(ctx context.Context, store *kv.Store, call *rpc.Call) (rpc.Message, error) {
	switch call.Verb {
	case rpc.VerbPut:
		return put(ctx, store, call)
	case rpc.VerbDelete:
		return remove(ctx, store, call)
	case rpc.VerbSwap:
		return swap(ctx, store, call)
	case rpc.VerbGrant:
		return grant(ctx, store, call)
	case rpc.VerbRenew:
		return renew(ctx, store, call)
	case rpc.VerbRevoke:
		return revoke(ctx, store, call)
	case rpc.VerbLeases:
		return leases(ctx, store, call)
	}
	var args rpc.CompactArgs
	if err := call.Decode(&args); err != nil {
		return nil, err
	}
	return &rpc.Empty{}, store.Compact(ctx, kv.Revision(args.Revision))
}

func put(ctx context.Context, store *kv.Store, call *rpc.Call) (rpc.Message, error) {
	var args rpc.PutArgs
	if err := call.Decode(&args); err != nil {
		return nil, err
	}
	revision, err := store.PutWith(ctx, args.Key, args.Value, kv.PutOptions{Lease: kv.LeaseID(args.Lease)})
	return &rpc.PutResult{Revision: uint64(revision)}, err
}

func remove(ctx context.Context, store *kv.Store, call *rpc.Call) (rpc.Message, error) {
	var args rpc.DeleteArgs
	if err := call.Decode(&args); err != nil {
		return nil, err
	}
	var r kv.DeleteResult
	var err error
	if args.Range == nil {
		r, err = store.Delete(ctx, args.Key)
	} else {
		if err := (model.Op{Kind: model.OpDeleteRange, Range: *args.Range}).Validate(); err != nil {
			return nil, err
		}
		from, to := args.Range.Bounds()
		r, err = store.DeleteRange(ctx, from, to)
	}
	return (*rpc.DeleteResult)(&r), err
}

func swap(ctx context.Context, store *kv.Store, call *rpc.Call) (rpc.Message, error) {
	var args rpc.SwapArgs
	if err := call.Decode(&args); err != nil {
		return nil, err
	}
	r, err := store.CompareAndSwap(ctx, args.Key, kv.Revision(args.Expected), args.Value)
	return (*rpc.SwapResult)(&r), err
}

func (h handler) get(ctx context.Context, g *served, call *rpc.Call) (rpc.Message, error) {
	var args rpc.GetArgs
	if err := call.Decode(&args); err != nil {
		return nil, err
	}
	opts := args.GetOptions
	if err := errors.Join(model.ValidateKey(args.Key), opts.Validate()); err != nil {
		return nil, err
	}
	if err := h.reach(ctx, g, &opts.Level, args.AnyReplica || call.HandOn); err != nil {
		return nil, err
	}
	r, err := g.Store.GetWith(ctx, args.Key, opts)
	out := &rpc.GetResult{Found: err == nil, GetResult: r}
	if errors.Is(err, kv.ErrNotFound) {
		err = nil
	}
	return out, err
}

// rangeOver reads a range. What the client does not bound is bounded here, and is an error when it
// is more.
func (h handler) rangeOver(ctx context.Context, g *served, call *rpc.Call) (rpc.Message, error) {
	var args rpc.RangeArgs
	if err := call.Decode(&args); err != nil {
		return nil, err
	}
	opts := args.RangeOptions
	if opts.MaxBytes == 0 || opts.MaxBytes > maxReadBytes {
		opts.MaxBytes = maxReadBytes
	}
	if err := opts.Validate(); err != nil {
		return nil, err
	}
	if err := h.reach(ctx, g, &opts.Level, args.AnyReplica || call.HandOn); err != nil {
		return nil, err
	}
	var r kv.RangeResult
	err := h.read(ctx, func() error {
		var err error
		r, err = g.Store.Range(ctx, opts)
		if err == nil && r.More && args.MaxBytes == 0 && (opts.Limit == 0 || r.Count < opts.Limit) {
			return &rpc.Error{Code: rpc.CodeTooLarge, Field: "range",
				Problem: fmt.Sprintf("the answer has more than %d bytes; set a limit, or MaxBytes and go on behind the last key", maxReadBytes)}
		}
		return err
	})
	return (*rpc.RangeResult)(&r), err
}

// txn carries a transaction out: one that only reads as a read.
func (h handler) txn(ctx context.Context, g *served, call *rpc.Call) (rpc.Message, error) {
	var args rpc.TxnArgs
	if err := call.Decode(&args); err != nil {
		return nil, err
	}
	txn := args.Txn
	if err := txn.Validate(); err != nil {
		return nil, err
	}
	var r kv.TxnResult
	carryOut := func() (err error) {
		r, err = g.Store.Txn(ctx, txn)
		return err
	}
	if !txn.ReadOnly() {
		if err := h.awaitServer(ctx, g, call); err != nil {
			return nil, err
		}
		err := carryOut()
		return (*rpc.TxnResult)(&r), err
	}
	if err := h.reach(ctx, g, &txn.Level, args.AnyReplica || call.HandOn); err != nil {
		return nil, err
	}
	err := h.read(ctx, carryOut)
	return (*rpc.TxnResult)(&r), err
}

// reach blocks until this node has applied what a read of this level has to see; a local read then
// suffices. Without a leader it fails soon, where the store would wait: the client had better ask
// another node. Unless any replica may serve the read, levels that need the leader are refused on
// other nodes.
func (h handler) reach(ctx context.Context, g *served, level *kv.ReadLevel, anyReplica bool) error {
	if !level.OfReplica() && !anyReplica {
		if err := h.awaitLeader(ctx, g); err != nil {
			return err
		}
		defer func() { *level = kv.Local }()
		return kvmachine.Reach(ctx, g.Group.Group, *level)
	}
	for try := 1; ; try++ {
		if !level.OfReplica() {
			if _, err := h.leaderOf(ctx, g); err != nil {
				return err
			}
		}
		err := kvmachine.Reach(ctx, g.Group.Group, *level)
		var elsewhere *node.NotLeaderError
		if try == maxReachTries || !errors.As(err, &elsewhere) || elsewhere.Leader == "" {
			*level = kv.Local
			return err
		}
	}
}

// maxReachTries is how often a follower asks for a read round, which fails when the leader or its
// own role changes.
const maxReachTries = 3
