package replica

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// roles publishes role changes: readers see the latest, and every change wakes them.
type roles struct {
	mu sync.Mutex
	// state is replaced under mu, and can be loaded without it.
	state     atomic.Pointer[model.RoleState]
	termStart raft.Index
	changed   chan struct{} // closed at the next change
}

func newRoles() *roles {
	r := &roles{changed: make(chan struct{})}
	r.state.Store(&model.RoleState{})
	return r
}

func (r *roles) load() model.RoleState { return *r.state.Load() }

// publish sets role, term and leader, unless the replica has stopped. The applier may have raised
// applied since the Raft loop loaded it. So publish may make a leader ready, but never clears Ready
// within the term. Raft loop.
func (r *roles) publish(
	role raft.Role, term raft.Term, leader raft.NodeID, termStart, applied raft.Index,
) (model.RoleState, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	was := r.load()
	if was.Err != nil {
		return was, false
	}
	s := model.RoleState{Role: role, Term: term, Leader: leader}
	r.termStart = termStart
	ready := (was.Ready && was.Term == term) || (termStart != 0 && applied >= termStart)
	s.Ready = role == raft.Leader && ready
	if s.Role == was.Role && s.Term == was.Term && s.Leader == was.Leader && s.Ready == was.Ready {
		return was, false
	}
	return r.set(s), true
}

// applied makes a leader ready once it has applied its first entry. Applier.
func (r *roles) applied(applied raft.Index) (model.RoleState, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	was := r.load()
	if was.Ready || was.Role != raft.Leader || r.termStart == 0 || applied < r.termStart {
		return was, false
	}
	s := was
	s.Ready = true
	return r.set(s), true
}

// fail publishes that the replica has stopped.
func (r *roles) fail(err error) model.RoleState {
	r.mu.Lock()
	defer r.mu.Unlock()
	was := r.load()
	return r.set(model.RoleState{Role: raft.Follower, Term: was.Term, Err: err})
}

func (r *roles) set(s model.RoleState) model.RoleState {
	s.Seq = r.load().Seq + 1
	r.state.Store(&s)
	close(r.changed)
	r.changed = make(chan struct{})
	return s
}

// watch returns the state, and a channel that is closed when it changes.
func (r *roles) watch() (model.RoleState, <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.load(), r.changed
}

// await blocks until the state's Seq is above after, or stop is closed. If the replica has stopped
// and the caller has seen that state, it returns the error at once.
func (r *roles) await(ctx context.Context, stop <-chan struct{}, after uint64) (model.RoleState, error) {
	for {
		s, changed := r.watch()
		if errors.Is(s.Err, config.ErrClosed) || (s.Err != nil && s.Seq <= after) {
			return s, s.Err
		}
		if s.Seq > after {
			return s, nil
		}
		select {
		case <-changed:
		case <-stop:
			return s, config.ErrClosed
		case <-ctx.Done():
			return s, ctx.Err()
		}
	}
}

// WaitReady blocks until this replica is the leader and ready, and returns its role.
func (g *Group) WaitReady(ctx context.Context) (model.RoleState, error) {
	s := g.Role()
	for !s.Ready {
		var err error
		if s, err = g.AwaitRole(ctx, s.Seq); err != nil {
			return s, err
		}
	}
	return s, nil
}

// AwaitLeader blocks until this replica knows a leader, possibly itself. On the first call, pass 0
// as the argument "after". If that leader then refuses a request, call AwaitLeader again, and pass
// the RoleState.Seq of the previous result. AwaitLeader then waits for a newer RoleState. If
// nothing changes within Options.HeartbeatInterval, AwaitLeader returns the same leader again,
// because that leader may accept requests by then. On a joining node, AwaitLeader waits until the
// node is added to the group.
//
// AwaitLeader fails with ErrClosed if the node is closed, and with a *FailedError if the replica
// has stopped. Once ctx is done, it returns an error that wraps ctx's error and either
// [config.ErrNotAdmitted] or a *NotLeaderError.
func (g *Group) AwaitLeader(ctx context.Context, after uint64) (model.RoleState, error) {
	for {
		g = g.current()
		s, err := g.awaitLeader(ctx, after)
		if !g.retired() {
			return s, err
		}
		if err := g.awaitSuccessor(ctx); err != nil {
			return g.retiredRole(), err
		}
	}
}

// awaitLeader is AwaitLeader for one replica.
func (g *Group) awaitLeader(ctx context.Context, after uint64) (model.RoleState, error) {
	askAgain := time.After(g.r.Node.Opts.HeartbeatInterval)
	for {
		s, changed := g.r.roles.watch()
		switch {
		case s.Err != nil:
			return s, s.Err
		case ctx.Err() != nil:
			cause := error(&raft.NotLeaderError{Leader: s.Leader})
			if !g.r.Node.Admitted() {
				cause = config.ErrNotAdmitted
			}
			cause = g.r.Node.authority.Explain(cause)
			return s, fmt.Errorf("%w (gave up waiting: %w)", cause, ctx.Err())
		case s.Leader != raft.None && s.Seq > after:
			return s, nil
		}
		select {
		case <-changed:
		case <-askAgain:
			after = 0
		case <-g.r.Node.Stop:
			return s, config.ErrClosed
		case <-ctx.Done():
		}
	}
}
