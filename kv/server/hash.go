package server

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/api/scan/paging"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv"
)

// metadataWait is how long a request for both hashes waits for the hash of the metadata. The keys
// of a replica whose machine hangs can still be hashed.
const metadataWait = time.Second

// runningHash identifies a request that is hashing keys.
type runningHash struct {
	store    *kv.Store
	revision uint64
}

// hash returns hashes of this replica's own state: of its keys at a revision, and of its current
// metadata. It contacts no other node.
func (h handler) hash(
	ctx context.Context, hold *budget.Hold, store *kv.Store, args *rpc.HashArgs,
) (rpc.Message, error) {
	var out rpc.HashResult
	id := runningHash{store, args.Revision}
	if args.ProgressOnly {
		if keys, ok := h.hashedKeys.Load(id); ok {
			out.Hashing = true
			out.HashedKeys = keys.(*atomic.Uint64).Load()
		}
		return &out, nil
	}
	if kvmachine.IsNew(bridge.Group(store.Group())) {
		return nil, kvmachine.ErrNew
	}
	metadata := func(ctx context.Context) error {
		sum, applied, err := kvmachine.MetadataHash(ctx, hold, bridge.Group(store.Group()))
		out.Metadata, out.MetadataApplied = sum, uint64(applied)
		return err
	}
	if args.MetadataOnly {
		return &out, metadata(ctx)
	}
	keys := new(atomic.Uint64)
	h.hashedKeys.LoadOrStore(id, keys) // Of two equal requests, the first is reported.
	defer h.hashedKeys.CompareAndDelete(id, keys)
	view, err := store.View(ctx, kv.GetOptions{Level: kv.Local, Revision: kv.Revision(args.Revision)})
	if err != nil {
		return nil, err
	}
	brief, cancel := context.WithTimeout(ctx, metadataWait)
	defer cancel()
	if err := metadata(brief); err != nil && !errors.Is(err, context.DeadlineExceeded) {
		return nil, err
	}
	out.Revision, out.Applied = uint64(view.Revision()), uint64(view.Applied())
	out.Hash, err = paging.Hash(ctx, view, view.Revision(), func(n int) { keys.Add(uint64(n)) })
	return &out, err
}
