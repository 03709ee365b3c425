package lifetime

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/node/instance"
)

// Lifetime is where a host is between its creation and its shutdown. It is safe for concurrent use.
type Lifetime struct {
	log  *slog.Logger
	heap func() int64

	closing, graceful, running phase

	node atomic.Pointer[instance.Node]
	run  atomic.Pointer[nodeRun]
	// following is set once the node opens the groups that are created at run time.
	following atomic.Bool

	// mu is held while a closing phase ends, and while a job or a caller is added.
	mu   sync.Mutex
	jobs sync.WaitGroup
	// callers counts the running calls of WhileOpen. callerReturned wakes AwaitCallers when one ends.
	callers        atomic.Int64
	callerReturned chan struct{}
}

// New returns the Lifetime of a host that has yet to open its node. heap returns the host's limit of the Go heap.
func New(log *slog.Logger, heap func() int64) *Lifetime {
	l := &Lifetime{
		log: log, heap: heap, closing: newPhase(), graceful: newPhase(), running: newPhase(),
		callerReturned: make(chan struct{}, 1),
	}
	l.BeginNode()
	return l
}

// Closing returns a context that ends when the host begins to close.
func (l *Lifetime) Closing() context.Context { return l.closing.ctx }

// BeginClosing ends Closing. No job or caller is added once it has returned.
func (l *Lifetime) BeginClosing() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closing.end()
}

// Graceful returns the context of the graceful part of the shutdown.
func (l *Lifetime) Graceful() context.Context { return l.graceful.ctx }

// EndGraceful ends Graceful. A shutdown then skips or interrupts the steps that need a running node.
func (l *Lifetime) EndGraceful() { l.graceful.end() }

// phase is a stage of a host's lifecycle. Its context is done when the stage has ended.
type phase struct {
	ctx context.Context
	end context.CancelFunc
}

func newPhase() phase {
	ctx, cancel := context.WithCancel(context.Background())
	return phase{ctx, cancel}
}

// part returns a phase that ends with p at the latest.
func (p phase) part() phase {
	ctx, cancel := context.WithCancel(p.ctx)
	return phase{ctx, cancel}
}
