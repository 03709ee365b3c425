package service

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/serve/observe"
	"github.com/ledgerkv/ledgerkv/internal/store/errcode"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

const (
	// keepUpInterval is how often a request that waits for a follower checks that it keeps up.
	keepUpInterval = 250 * time.Millisecond
	// retryInterval is the pause between the attempts of a request with RetryFor.
	retryInterval = 20 * time.Millisecond
	// maxReadRoundTries is how often a follower asks for a read round, which fails when the leader or
	// its own role changes.
	maxReadRoundTries = 3
)

// route waits until this replica can serve the request, and then runs call. It fails soon without a
// leader, where the store would wait, because the client may do better at another node.
func (s *Service) route(ctx context.Context, r *Request, g Group, call func(context.Context) error) (err error) {
	next := observe.Serve
	switch {
	case r.Level != nil:
		r.call.Enter(observe.Round)
		next, err = observe.Read, s.WaitForReadLevel(ctx, r, g, *r.Level)
		if !kvmachine.StopsRead(err, *r.Level, r.ReadRevision) {
			err = nil
		}
	case r.Op.has(atLeader):
		r.call.Enter(observe.Leader)
		err = s.AwaitLeader(ctx, g, false)
	case r.Op.has(viaLeader):
		r.call.Enter(observe.Leader)
		if err = s.AwaitLeader(ctx, g, r.Forward); err == nil && r.Forward {
			r.call.Enter(next)
			return fault.Guard(ctx, keepUpInterval, g.Replica.KeepingUp, call)
		}
	}
	if err != nil {
		return err
	}
	r.call.Enter(next)
	return call(ctx)
}

// AwaitLeader waits up to LeaderWait for a leader. It fails with *node.NotLeaderError if there is
// none. If another node leads it fails likewise, unless forward is set and this replica keeps up.
func (s *Service) AwaitLeader(ctx context.Context, g Group, forward bool) error {
	role, err := s.roleWithLeader(ctx, g)
	switch {
	case err != nil || role.Role == raft.Leader:
		return err
	case forward:
		return g.Replica.KeepingUp()
	}
	return &node.NotLeaderError{Leader: role.Leader}
}

func (s *Service) roleWithLeader(ctx context.Context, g Group) (node.RoleState, error) {
	role := g.Replica.Role()
	if role.Err != nil || role.Leader != "" {
		return role, role.Err
	}
	_, member := g.Replica.Self()
	if !member && !errors.Is(g.Replica.KeepingUp(), node.ErrNotAdmitted) {
		return role, s.explainEmpty(&node.NotLeaderError{}) // removed, or not added yet: ask another node
	}
	if !budget.From(ctx).Stall() {
		return role, &node.NotLeaderError{} // The client waits instead.
	}
	wait, cancel := context.WithTimeout(ctx, s.opts.LeaderWait)
	defer cancel()
	return g.Replica.AwaitLeader(wait, 0)
}

// explainEmpty adds to a refusal what the node waits for, if it has no cluster yet.
func (s *Service) explainEmpty(refusal error) error {
	if s.opts.Node == nil {
		return refusal
	}
	n := s.opts.Node()
	if n == nil || len(n.Lineage()) > 0 {
		return refusal
	}
	if waiting := n.Finder.Waiting(); waiting != nil {
		return fmt.Errorf("%w; %v", refusal, waiting)
	}
	return refusal
}

// WaitForReadLevel waits until this replica has applied what a read of a level has to see. Do calls it for
// Request.Level; a call that learns only later that it needs a level calls it itself.
func (s *Service) WaitForReadLevel(ctx context.Context, r *Request, g Group, level kv.ReadLevel) error {
	if kvop.AllowsStale(level) && kvmachine.IsNew(g.Replica) {
		return kvmachine.ErrNew // The store would wait, but the client can ask another node.
	}
	// A client can name a revision that never comes. That must not keep memory from others.
	if kvop.AllowsStale(level) && lacksLevel(g, level) && !r.Hold.Stall() {
		return tooManyStalled(g)
	}
	switch {
	case r.Forward:
		return s.waitForLevelUnlessBehind(ctx, g, level)
	case r.AnyReplica || kvop.AllowsStale(level):
		return s.waitForLevel(ctx, g, level)
	}
	if err := s.AwaitLeader(ctx, g, false); err != nil {
		return err
	}
	return kvmachine.WaitForReadLevel(ctx, g.Replica, level)
}

// waitForLevelUnlessBehind is waitForLevel, but fails if the replica falls behind.
func (s *Service) waitForLevelUnlessBehind(ctx context.Context, g Group, level kv.ReadLevel) error {
	return fault.Guard(ctx, keepUpInterval, g.Replica.KeepingUp,
		func(ctx context.Context) error { return s.waitForLevel(ctx, g, level) })
}

// waitForLevel waits for a read level, on a leader or a follower.
func (s *Service) waitForLevel(ctx context.Context, g Group, level kv.ReadLevel) error {
	for try := 1; ; try++ {
		if !kvop.AllowsStale(level) {
			if _, err := s.roleWithLeader(ctx, g); err != nil {
				return err
			}
		}
		err := kvmachine.WaitForReadLevel(ctx, g.Replica, level)
		if moved, ok := errors.AsType[*node.NotLeaderError](err); !ok || moved.Leader == "" ||
			try == maxReadRoundTries {
			return err
		}
	}
}

// retry reports whether to repeat a request with RetryFor, after a pause. Otherwise it returns the
// request's error, which is *node.NotLeaderError if the time has run out.
func (r *Request) retry(ctx context.Context, g Group, start time.Time, err error) (again bool, _ error) {
	if err == nil || r.RetryFor == 0 {
		return false, err
	}
	if code := errcode.Of(err); (code != rpc.CodeNotLeader && code != rpc.CodeUnavailable) || !g.serving() {
		return false, err
	}
	if time.Since(start) < r.RetryFor {
		if clock.Sleep(ctx, retryInterval) == nil {
			return true, nil
		}
	}
	return false, &node.NotLeaderError{}
}
