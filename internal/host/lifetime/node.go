package lifetime

import (
	"context"
	"fmt"
	"sync"

	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/node"
)

// nodeRun has the jobs of one of the host's successive nodes.
type nodeRun struct {
	// closing and running end with the host's phases, or when the host starts over.
	closing, running phase
	jobs             sync.WaitGroup
}

// BeginNode begins the phases of the next node, which has yet to be opened.
func (l *Lifetime) BeginNode() {
	l.run.Store(&nodeRun{closing: l.closing.part(), running: l.running.part()})
}

// SetNode makes n the current node, and reports whether it is the host's first.
func (l *Lifetime) SetNode(n *instance.Node) (first bool) { return l.node.Swap(n) == nil }

// Node returns the current node, or nil until the first one is open.
func (l *Lifetime) Node() *instance.Node { return l.node.Load() }

// SetFollowing records that the current node has opened its groups, and follows the catalog.
func (l *Lifetime) SetFollowing() { l.following.Store(true) }

// RunningNode returns the node, once the host follows the catalog.
func (l *Lifetime) RunningNode() (*instance.Node, error) {
	switch {
	case l.closing.ctx.Err() != nil:
		return nil, node.ErrClosed
	case !l.following.Load():
		return nil, fmt.Errorf("kv: the host has not opened its groups yet: %w", node.ErrNotReady)
	}
	return l.Node(), nil
}

// NodeClosing returns a context that ends when the current node begins to close.
func (l *Lifetime) NodeClosing() context.Context { return l.run.Load().closing.ctx }

// BeginClosingNode ends NodeClosing. The node starts no job once it has returned.
func (l *Lifetime) BeginClosingNode() {
	l.following.Store(false)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.run.Load().closing.end()
}

// CloseNode cancels the jobs of the current node, closes it, and waits for them. REQUIRES: BeginClosingNode.
func (l *Lifetime) CloseNode() error {
	run := l.run.Load()
	run.running.end()
	err := l.Node().Close() // This ends the calls that the jobs may be blocked in, so it comes before the wait.
	run.jobs.Wait()
	return err
}
