package trio

import (
	"sync"
	"sync/atomic"
)

// Gate intercepts a node's writes and flushes. It counts the flushes, and blocks both while a disk
// stall is simulated. The zero Gate is open. It is safe for concurrent use.
type Gate struct {
	flushes atomic.Uint64
	shut    atomic.Pointer[chan struct{}] // closed when the gate opens; nil while it is open

	mu sync.Mutex // one Stall or Resume at a time
}

// Pass blocks while the disk stalls. A write calls it first.
func (g *Gate) Pass() {
	if shut := g.shut.Load(); shut != nil {
		<-*shut
	}
}

// Flush blocks while the disk stalls, runs a flush, counts it if it succeeded, and returns its error.
func (g *Gate) Flush(flush func() error) error {
	g.Pass()
	if err := flush(); err != nil {
		return err
	}
	g.flushes.Add(1)
	return nil
}

// Flushes is how many flushes have succeeded.
func (g *Gate) Flushes() uint64 { return g.flushes.Load() }

// Stall makes every write and flush that begins from now on wait for Resume.
func (g *Gate) Stall() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.shut.Load() == nil {
		shut := make(chan struct{})
		g.shut.Store(&shut)
	}
}

// Resume releases all waiting writes and flushes.
func (g *Gate) Resume() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if shut := g.shut.Swap(nil); shut != nil {
		close(*shut)
	}
}
