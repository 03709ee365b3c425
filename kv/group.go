package kv

import (
	"context"
	"errors"
	"math"

	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// groupReplica is the replica of a Store in production.
type groupReplica struct {
	*node.Group
	// leaderOnly: writes are not forwarded to another node.
	leaderOnly bool
}

var _ replica = groupReplica{}

func (r groupReplica) propose(ctx context.Context, body []byte) (statemachine.Result, error) {
	if !r.leaderOnly {
		proposed, err := r.ProposeAnywhere(ctx, body)
		return proposed.Result, err
	}
	if err := ctx.Err(); err != nil {
		return statemachine.Result{}, err // once proposed it could not be taken back
	}
	for role := (node.RoleState{}); ; {
		proposed, err := r.Propose(ctx, body)
		if !awaitsLeader(err) {
			return proposed.Result, err
		}
		if role, err = r.AwaitLeader(ctx, role.Seq); err != nil {
			return statemachine.Result{}, err
		}
	}
}

func (r groupReplica) reach(ctx context.Context, level ReadLevel) error {
	for role := (node.RoleState{}); ; {
		err := Reach(ctx, r.Group, level)
		// Where the error names a leader, its round or the leader's term ended before the answer.
		if _, elsewhere := errors.AsType[*node.NotLeaderError](err); !elsewhere && !awaitsLeader(err) {
			return err
		}
		if role, err = r.AwaitLeader(ctx, role.Seq); err != nil {
			return err
		}
	}
}

// Reach blocks until the group's machine on this node is new enough for a read of a level. Unlike a
// Store it does not wait for an election. Errors: as node.Group.Read, and ErrNotReady. REQUIRES:
// the level is valid, and the group was opened with a Factory.
func Reach(ctx context.Context, group *node.Group, level ReadLevel) error {
	if err := group.Serving(); err != nil {
		return err
	}
	for {
		d := DemandOf(group, level)
		if d.Round {
			_, err := group.Read(ctx)
			return err
		}
		err := ctx.Err()
		if d.Index > 0 {
			err = group.WaitApplied(ctx, d.Index)
		}
		if err != nil {
			return err
		}
		if !d.Again {
			return group.WaitReplayed(ctx)
		}
	}
}

// Demand is what a read has to wait for; the zero value is nothing.
type Demand struct {
	// Round: a round of messages that confirms the leader (node.Group.Read).
	Round bool
	// Index has to be applied first (node.Group.WaitApplied), if not 0. Again: call DemandOf again
	// afterwards.
	Index node.Index
	Again bool
}

// DemandOf returns what a read of a level has to wait for on this node. It does not block. Most
// callers use Reach. REQUIRES: as in Reach.
func DemandOf(group *node.Group, level ReadLevel) Demand {
	switch level.Kind {
	case model.LevelLocal:
		return Demand{}
	case model.LevelAtLeastIndex:
		return Demand{Index: node.Index(level.Bound)}
	case model.LevelAtLeastRevision:
		return demandRevision(group, Revision(level.Bound))
	case model.LevelMaxStaleness:
		if index, ok := group.FreshIndex(level.Staleness()); ok {
			return Demand{Index: index}
		}
	case model.LevelLease:
		if index, ok := group.LeaseRead(); ok {
			return Demand{Index: index}
		}
	}
	return Demand{Round: true}
}

// demandRevision is DemandOf for a revision. An entry raises the revision by at most one, so at
// least as many entries are missing as revisions.
func demandRevision(group *node.Group, revision Revision) Demand {
	applied := group.Applied() // before the revision, which may only be newer then
	at := group.Machine().(interface{ Revision() Revision }).Revision()
	if at >= revision {
		return Demand{}
	}
	missing := min(uint64(revision-at), math.MaxUint64-uint64(applied))
	return Demand{Index: applied + node.Index(missing), Again: true}
}

func (r groupReplica) machine() *Machine { return machineOf(r.Group) }

// machineOf returns the current machine of a key-value group.
func machineOf(group *node.Group) *Machine { return group.Machine().(kvMachine).base() }

// kvMachine is a Machine or a type that embeds one.
type kvMachine interface{ base() *Machine }

func (m *Machine) base() *Machine { return m }

// awaitsLeader reports whether nothing was done because no leader is known yet.
func awaitsLeader(err error) bool {
	if err == nil || errors.Is(err, ErrUncertain) { // ErrUncertain wraps its reason
		return false
	}
	var elsewhere *node.NotLeaderError
	if errors.As(err, &elsewhere) {
		return elsewhere.Leader == ""
	}
	return errors.Is(err, node.ErrNotAdmitted)
}
