package kv

import (
	"context"
	"errors"

	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/internal/api/session/once"
	"github.com/ledgerkv/ledgerkv/internal/base/outcome"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/internal/leaderwait"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// groupReplica is the replica of a Store in production.
type groupReplica struct {
	kvmachine.Group
	// leaderOnly disables forwarding writes to another node.
	leaderOnly bool
	// implicit has the store's sessions.
	implicit *once.Set
}

var _ storeGroup = groupReplica{}

// propose chooses an entry's route by the deadline and the values of ctx; see docs/internals/contexts.md.
func (r groupReplica) propose(ctx context.Context, body []byte) (statemachine.Result, request.Timing, error) {
	kvmachine.AwaitGate(ctx, r.Current(), body)
	if r.leaderOnly {
		return r.proposeHere(ctx, body)
	}
	if !outcome.Awaited(ctx) || session.Of(ctx) != (session.Write{}) {
		return r.proposeAnywhere(ctx, body)
	}
	// A leader learns the outcome from its own log, so only a forwarded write pays for a session.
	result, timing, err := r.proposeHere(ctx, body)
	leadsElsewhere := errors.Is(err, ErrNotLeader) && !errors.Is(err, ErrUncertain)
	if leadsElsewhere && ctx.Err() == nil {
		return r.proposeInSession(ctx, body)
	}
	return result, timing, err
}

// proposeAnywhere proposes an entry once, and forwards it if another node leads.
func (r groupReplica) proposeAnywhere(ctx context.Context, body []byte) (statemachine.Result, request.Timing, error) {
	proposed, err := leaderwait.Append(ctx, r.Group.Group, node.AckQuorum, body)
	return proposed.Result, proposed.Timing, err
}

// proposeHere waits until there is a leader, and fails with *NotLeaderError if that is another node.
func (r groupReplica) proposeHere(ctx context.Context, body []byte) (statemachine.Result, request.Timing, error) {
	proposed, err := r.Append(ctx, replica.AppendOptions{}, body)
	if isLeaderUnknown(err) {
		proposed, err = leaderwait.AppendAfterElection(ctx, r.Group.Group, body)
	}
	return proposed.Result, proposed.Timing, err
}

func (r groupReplica) waitForReadLevel(ctx context.Context, level ReadLevel) error {
	for role := (node.RoleState{}); ; {
		err := kvmachine.WaitForReadLevel(ctx, r.Group.Group, level)
		if err != nil && level != Linearizable && kvmachine.IsNew(r.Group.Group) {
			if err := r.WaitReplayed(ctx); err != nil {
				return err
			}
			continue
		}
		// If the error names a leader, the read round or the leader's term ended before the answer.
		if _, elsewhere := errors.AsType[*node.NotLeaderError](err); !elsewhere && !isLeaderUnknown(err) {
			return err
		}
		if role, err = leaderwait.Await(ctx, r.Group.Group, role.Seq); err != nil {
			return err
		}
	}
}

// isLeaderUnknown reports whether err means that nothing was done because no leader is known yet.
func isLeaderUnknown(err error) bool {
	if err == nil || errors.Is(err, ErrUncertain) { // ErrUncertain wraps its reason
		return false
	}
	var elsewhere *node.NotLeaderError
	if errors.As(err, &elsewhere) {
		return elsewhere.Leader == ""
	}
	return errors.Is(err, node.ErrNotAdmitted)
}
