package replica

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// A Group from OpenGroup outlives a node that retires. It acts as a replica without a leader until a linearizable
// read has succeeded on the next node's replica, and then stands for that. So it never shows the empty state.
//
// Every exported method of Group that touches the replica starts with current.

// errStartingOver is the error of a handle between two replicas. Callers that need a leader wait after
// ErrNotAdmitted, and those that need none expect ErrNotReady. A call of several steps starts again after
// ErrCatchingUp.
var errStartingOver error = startingOverError{}

type startingOverError struct{}

func (startingOverError) Error() string {
	return "node: this node is starting over, and does not have the cluster's data yet; nothing was done"
}

func (startingOverError) Unwrap() []error {
	return []error{config.ErrNotAdmitted, ErrNotReady, fault.ErrCatchingUp}
}

// rolesPerNode is each node's share of RoleState.Seq, which has to keep rising for a handle.
const rolesPerNode = 1 << 36

// handover leads from the handles of retired replicas to their successor.
type handover struct {
	from *Replica
	// next is set before done is closed. It stays nil if there will be no successor.
	next atomic.Pointer[Group]
	done chan struct{}
	once sync.Once
}

func (h *handover) end(next *Group) {
	h.once.Do(func() {
		h.next.Store(next)
		close(h.done)
	})
}

func (h *handover) ended() bool {
	select {
	case <-h.done:
		return true
	default:
		return false
	}
}

// confirm records that a linearizable read has succeeded, and takes the predecessor's handles over.
func (r *Replica) confirm() {
	s := r.Node.handovers
	s.mu.Lock()
	defer s.mu.Unlock()
	if h := r.inherits.Swap(nil); h != nil {
		for i := range h.from.maintainers {
			if m := h.from.maintainers[i].Load(); m != nil {
				defer r.setMaintainer(i, *m) // It must find the new replica behind its handle.
			}
		}
		h.end(&r.handle)
	}
	r.unconfirmed.Store(false)
}

// current returns the handle of the replica that g stands for.
func (g *Group) current() *Group {
	if g.r.handover.Load() == nil {
		return g
	}
	return g.follow()
}

func (g *Group) follow() *Group {
	for h := g.retiring(); h != nil && h.next.Load() != nil; h = g.retiring() {
		g = h.next.Load()
	}
	return g
}

// retiring returns nil unless g has or expects a successor. The node's own handles never do, as closing the node waits
// for their users.
func (g *Group) retiring() *handover {
	h := g.r.handover.Load()
	if h == nil || g != &g.r.handle || (h.ended() && h.next.Load() == nil) {
		return nil
	}
	return h
}

// retired reports whether g's own replica has made way for a successor.
func (g *Group) retired() bool {
	return g.r.handover.Load() != nil && g.retiring() != nil && g.r.Node.Stopping()
}

// unlessRetiring returns err, but replaces an ErrClosed that is not the end of g.
func (g *Group) unlessRetiring(err error) error {
	switch {
	case err == nil, g.retiring() == nil, !errors.Is(err, config.ErrClosed):
		return err
	case errors.Is(err, config.ErrUncertain):
		return config.Uncertain(errStartingOver)
	}
	return errStartingOver
}

// retiredRole comes after all roles of g's replica, and before those of its successor.
func (g *Group) retiredRole() model.RoleState {
	last := g.r.roles.load()
	return model.RoleState{Seq: (last.Seq/rolesPerNode + 1) * rolesPerNode, Term: last.Term}
}

// awaitSuccessor blocks until g has a successor or will never have one. REQUIRES: g was retired.
func (g *Group) awaitSuccessor(ctx context.Context) error {
	select {
	case <-g.r.handover.Load().done:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%w (gave up waiting: %w)", errStartingOver, ctx.Err())
	}
}

// Handovers is what the runtimes share that follow each other in one process. The zero value has none.
type Handovers struct {
	mu sync.Mutex
	// generation counts the nodes that have retired.
	generation uint64
	// byGroup has the latest handover of each group.
	byGroup map[raft.GroupID]*handover
}

// Retirements returns how many nodes have retired.
func (s *Handovers) Retirements() uint64 { return s.generation }

// RetireHandles makes the handles of the selected groups continue on a later runtime.
func (n *Runtime) RetireHandles(continues func(raft.GroupID) bool) {
	s := n.handovers
	s.mu.Lock()
	defer s.mu.Unlock()
	s.generation++
	if s.byGroup == nil {
		s.byGroup = map[raft.GroupID]*handover{}
	}
	for _, r := range n.DataReplicas() {
		if !continues(r.opts.ID) {
			continue
		}
		// If this replica has never caught up, the handles of its predecessor are still waiting.
		h := r.inherits.Swap(nil)
		if h == nil {
			h = &handover{from: r, done: make(chan struct{})}
		}
		s.byGroup[r.opts.ID] = h
		r.handover.Store(h)
	}
}

// inherit prepares a replica that is being opened to continue the handles of its predecessor.
func (s *Handovers) inherit(r *Replica) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if h := s.byGroup[r.opts.ID]; h != nil && !h.ended() {
		r.inherits.Store(h)
		r.unconfirmed.Store(true)
		r.roles.state.Store(&model.RoleState{Seq: s.generation*rolesPerNode + 1})
	}
}

// Abandon makes the handles that wait for a group fail.
func (s *Handovers) Abandon(id raft.GroupID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if h := s.byGroup[id]; h != nil {
		h.end(nil)
	}
}

// AbandonAll makes the handles that wait for any group fail.
func (s *Handovers) AbandonAll() {
	s.mu.Lock()
	for _, h := range s.byGroup {
		h.end(nil)
	}
	s.mu.Unlock()
}
