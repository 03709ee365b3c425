package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/raft"
)

// A node opens a group that was created at run time only once the catalog lists it there, and the catalog learns
// only of committed members. A change that needs the new node's vote to commit would therefore stop the group for
// good. So a node gets its replica first, as a learner, and then its vote. Force does not override that.

func (r *Replica) createdAtRunTime() bool {
	return r.Node.Self.ClusterFile().CreatedAtRunTime(r.opts.ID)
}

// learnersFirst returns the changes that add the new voters as learners, if those have yet to open the group.
func (r *Replica) learnersFirst(changes []raft.MemberChange) (learners []raft.MemberChange) {
	for _, c := range changes {
		_, member := r.configuration.Load().Configuration.Find(c.ID)
		if c.Kind == raft.AddVoter && !member && r.createdAtRunTime() {
			c.Kind = raft.AddLearner
			c.Promote = true // The copy may outlast the call.
			learners = append(learners, c)
		}
	}
	return learners
}

// changeInSteps makes changes, after it has added the learners that they need.
func (g *Group) changeInSteps(
	ctx context.Context, changes []raft.MemberChange, seen *raft.EntryID,
) (raft.ConfigurationEntry, error) {
	learners := g.r.learnersFirst(changes)
	if len(learners) == 0 {
		return g.requestChange(ctx, changeRequest{changes: changes, seen: seen})
	}
	// An invalid request must not leave learners behind.
	if _, err := g.requestChange(ctx, changeRequest{changes: changes, seen: seen, checkOnly: true}); err != nil {
		return raft.ConfigurationEntry{}, err
	}
	entry, err := g.requestChange(ctx, changeRequest{changes: learners, seen: seen})
	if err != nil {
		return raft.ConfigurationEntry{}, err
	}
	if seen == nil {
		entry, err = g.requestChange(ctx, changeRequest{changes: changes})
	} else {
		entry, err = g.changeAfter(ctx, changes, entry)
	}
	if err != nil {
		partial := fault.New(fault.Uncertain, "node: the new nodes were added as learners, and vote once they have "+
			"caught up; to finish, read the members and repeat the call")
		return raft.ConfigurationEntry{}, fmt.Errorf("%w: %w", partial, fault.Reason(err))
	}
	return entry, nil
}

// changeAfter makes changes on the condition that only the promotions which an entry asks for have followed it.
func (g *Group) changeAfter(
	ctx context.Context, changes []raft.MemberChange, added raft.ConfigurationEntry,
) (raft.ConfigurationEntry, error) {
	sameOrPromoted := func(was, is raft.Member) bool {
		is.WasVoter = was.WasVoter
		if was.Promote && is.Voter {
			was.Promote = false
			was.Voter = true
		}
		return was == is
	}
	for seen := added; ; {
		entry, err := g.requestChange(ctx, changeRequest{changes: changes, seen: new(seen.ID)})
		changed, ok := errors.AsType[*raft.ConfigurationChangedError](err)
		if !ok {
			return entry, err
		}
		g.awaitConfiguration(ctx, changed.InForce)
		seen = g.Members()
		if !slices.EqualFunc(added.Configuration.Members, seen.Configuration.Members, sameOrPromoted) {
			return raft.ConfigurationEntry{}, err
		}
	}
}

// arePromotionsDone reports whether changes only promote nodes that this replica knows as voters.
func (r *Replica) arePromotionsDone(changes []raft.MemberChange) bool {
	return !slices.ContainsFunc(changes, func(c raft.MemberChange) bool {
		m, _ := r.configuration.Load().Configuration.Find(c.ID)
		return c.Kind != raft.PromoteMember || !m.Voter
	})
}

// prepareNewVoters returns nil unless a request has to wait for the replica of a node to which it gives a vote. In a
// request that is only a check, it sets Force on the changes that add such a node.
func (mc *memberChanges) prepareNewVoters(request *changeRequest) error {
	// An exact request comes from the catalog, which has told the nodes to open the group.
	if request.exact || !mc.r.createdAtRunTime() {
		return nil
	}
	active := mc.core.Configuration().Configuration
	voters := VotersAfter(active, request.changes)
	var lacking []raft.NodeID
	for _, id := range slices.Clone(voters) {
		m, _ := active.Member(id)
		voters = slices.DeleteFunc(voters, func(old raft.NodeID) bool { return old == m.Replaces })
		if !m.Voter && !mc.hasReplica(id) {
			lacking = append(lacking, id)
		}
	}
	// Without Force, the check of the majority refuses a change that depends on these nodes.
	forced := slices.ContainsFunc(request.changes, func(c raft.MemberChange) bool { return c.Force })
	stopsGroup := forced && 2*len(lacking) >= len(voters)
	for i, c := range request.changes {
		switch _, member := active.Member(c.ID); {
		case !slices.Contains(lacking, c.ID):
		case member:
			if stopsGroup || mc.node.Links.IsConnected(c.ID) {
				return waitingError(fmt.Sprintf("node: %s can vote only once its replica of the group answers; "+
					"make sure that it is running, and that the cluster has a majority", c.ID))
			}
		case request.checkOnly && c.Kind == raft.AddVoter:
			// The node can't answer for the group yet, so the majority is checked when it gets its vote.
			request.changes[i].Force = true
		case stopsGroup:
			return &raft.ChangeError{Position: i, Change: c, Reason: "it is not a member; add it as a learner first"}
		}
	}
	return nil
}

// hasReplica reports whether a learner has answered this leader, and will keep its replica.
func (mc *memberChanges) hasReplica(id raft.NodeID) bool {
	// A node that was removed a moment ago may answer from a replica that it is about to close. Until the
	// removal is in the catalog, that still lists the node as a voter.
	s := mc.node.authority.Catalog()
	g := s.Group(mc.r.Definition())
	if g != nil && (!s.Places(g, id) || g.Members.IsVoter(id)) {
		return false
	}
	// While the catalog is behind, a removal may still reach it. Only a replica that knows of its return outlasts that.
	var needed raft.Index
	if active := mc.core.Configuration().ID.Index; g != nil && g.At < active {
		needed = active
	}
	return slices.ContainsFunc(mc.core.Status().Peers, func(p raft.PeerStatus) bool {
		return p.ID == id && p.Match >= needed && (p.Match > 0 || p.State != raft.Probe)
	})
}
