package cluster

import (
	"cmp"
	"context"
	"math"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/connect"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// unreportedScanTime is how long the mere answers of a node count as progress while it reports no scan. Of two equal
// requests, a node reports only the first.
const unreportedScanTime = 10 * time.Minute

// watchedHasher is a hasher that reports the progress of the nodes' scans.
type watchedHasher struct {
	*client.Client
	work *connect.Work

	mu    sync.Mutex
	scans map[string]*scan
}

// scan is what is known of a node's running hash.
type scan struct {
	keys uint64
	// advanced is true if there is evidence of progress that has not been reported yet.
	advanced bool
}

// HashAt implements hasher.
func (h *watchedHasher) HashAt(ctx context.Context, endpoint string, rev model.Revision) (client.StateHash, error) {
	s := new(scan)
	began := time.Now()
	h.update(func() { h.scans[endpoint] = s })
	stop := h.work.Poll(ctx, func(ctx context.Context) {
		var now rpc.HashResult
		args := &rpc.HashArgs{Revision: uint64(rev), MetadataOnly: true, ProgressOnly: true}
		if h.Client.Internal().Call(ctx, endpoint, h.Group(), rpc.VerbHash, args, &now) != nil {
			return
		}
		h.update(func() {
			if now.HashedKeys > s.keys || (!now.Hashing && time.Since(began) < unreportedScanTime) {
				s.advanced = true
			}
			s.keys = cmp.Or(now.HashedKeys, s.keys)
		})
	})
	hash, err := h.Client.HashAt(ctx, endpoint, rev)
	stop()
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.scans, endpoint)
	if err == nil && len(h.scans) == 0 {
		h.work.Progress("the nodes have read their keys")
	}
	return hash, err
}

// update applies a change to the scans. It reports progress once all have advanced, so that the other nodes don't hide
// one that hangs.
func (h *watchedHasher) update(change func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	change()
	least := uint64(math.MaxUint64)
	for _, s := range h.scans {
		if !s.advanced {
			return
		}
		least = min(least, s.keys)
	}
	for _, s := range h.scans {
		s.advanced = false
	}
	if least == 0 {
		h.work.Progress("the nodes have begun to read their keys")
	} else {
		h.work.Progress("each node has read at least %d keys", least)
	}
}
