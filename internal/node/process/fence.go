package process

import (
	"cmp"
	"sync"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/node/config"
)

// fenceSource is where a node has learned that another cluster serves in the place of its own.
type fenceSource int

const (
	// FenceSeeds means that the seeds have shown the other cluster.
	FenceSeeds fenceSource = iota
	// FenceArchive means that the archive has.
	FenceArchive
)

// fence keeps a node from acknowledging writes that would be lost with its cluster. Reads, backups, elections and
// the catalog continue, so that the data stays within reach. The zero value refuses nothing.
type fence struct {
	mu      sync.Mutex
	reasons [FenceArchive + 1]error
	// refusal has the first of the reasons, or is nil.
	refusal atomic.Pointer[FencedError]
}

// Set replaces the reason of one source, and nil lifts it. A reason names the next step. Any goroutine.
func (f *fence) Set(source fenceSource, reason error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.reasons[source] = reason
	if first := cmp.Or(f.reasons[:]...); first != nil {
		f.refusal.Store(&FencedError{first})
	} else {
		f.refusal.Store(nil)
	}
}

// FencedError refuses a write.
type FencedError struct{ Reason error }

func (e *FencedError) Error() string {
	return "node: writes are refused, and nothing was done: " + e.Reason.Error()
}

func (e *FencedError) Unwrap() error { return config.ErrOtherCluster }

// Fenced returns the reason and the next step while the node refuses writes with [config.ErrOtherCluster], because
// another cluster serves in the place of its own. Otherwise it returns nil. Fenced does not block.
func (n *Process) Fenced() error {
	if refusal := n.Fence.refusal.Load(); refusal != nil {
		return refusal.Reason
	}
	return nil
}

// Check returns the error for a write, or nil if nothing refuses it.
func (f *fence) Check() error {
	if refusal := f.refusal.Load(); refusal != nil {
		return refusal
	}
	return nil
}
