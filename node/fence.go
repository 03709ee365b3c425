package node

import (
	"cmp"
	"sync"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
)

// fenceSource is where a node has learned that another cluster serves in the place of its own.
type fenceSource int

const (
	fenceSeeds fenceSource = iota
	fenceArchive
)

// fence keeps a node from acknowledging writes that would be lost with its cluster. Reads, backups, elections and
// the catalog continue, so that the data stays within reach. The zero value refuses nothing.
type fence struct {
	mu      sync.Mutex
	reasons [fenceArchive + 1]error
	// refusal has the first of the reasons, or is nil.
	refusal atomic.Pointer[fencedError]
}

// set replaces the reason of one source, and nil lifts it. A reason names the next step. Any goroutine.
func (f *fence) set(source fenceSource, reason error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.reasons[source] = reason
	if first := cmp.Or(f.reasons[:]...); first != nil {
		f.refusal.Store(&fencedError{first})
	} else {
		f.refusal.Store(nil)
	}
}

// fencedError refuses a write.
type fencedError struct{ reason error }

func (e *fencedError) Error() string {
	return "node: writes are refused, and nothing was done: " + e.reason.Error()
}

func (e *fencedError) Unwrap() error { return ErrOtherCluster }

// Fenced returns the reason and the next step while the node refuses writes with [ErrOtherCluster], because another
// cluster serves in the place of its own. Otherwise it returns nil. Fenced does not block.
//
// Fenced is exported for LedgerKV's own packages. Applications don't need it.
func (n *Node) Fenced() error {
	if refusal := n.fence.refusal.Load(); refusal != nil {
		return refusal.reason
	}
	return nil
}

// checkFence returns an error if the replica must take no write. Any goroutine.
func (r *replica) checkFence() error {
	if refusal := r.node.fence.refusal.Load(); refusal != nil && r.opts.ID != catalog.GroupID {
		return refusal
	}
	return nil
}
