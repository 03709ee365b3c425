package joining

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// While the cluster has no catalog that it can use, the node joins group by group. In
// each round, a member answers for the groups that it leads, and starts the next change there. The only
// state is in the groups' configurations, so a crash of any node just repeats a step.

// begin reports whether the node has any change to ask for. All groups must be open.
func (j *joiner) begin() bool {
	if j.newGroupsOnly && j.node.Join.status.Load() == nil {
		if j.isDone() {
			return false
		}
		j.node.Join.status.Store(new(errNotAsked))
	}
	return true
}

// isDone reports whether, in every group, the node votes or has its predecessor's role.
func (j *joiner) isDone() bool {
	return len(j.node.DataReplicas()) > 0 && !slices.ContainsFunc(j.node.DataReplicas(), j.waitsFor)
}

func (j *joiner) waitsFor(r *replica.Replica) bool {
	return j.asksFor(r) && j.node.Join.lacksVote(r) && !j.progress[r.ID()].Settled
}

// asksFor reports whether the node may ask for changes in a group.
func (j *joiner) asksFor(r *replica.Replica) bool {
	c, n := r.Members().Configuration, j.node
	return !j.newGroupsOnly || len(c.Members) == 0 ||
		len(predecessors(c, transport.Hello{Node: n.ID(), Directory: n.Directory()})) > 0
}

// describe returns what the node is waiting for in the first group in which it has no vote.
func (j *joiner) describe(led map[raft.GroupID]joinProgress, refusals []string) string {
	all := j.node.DataReplicas()
	waiting := slices.DeleteFunc(slices.Clone(all), func(r *replica.Replica) bool { return !j.waitsFor(r) })
	if len(waiting) == 0 {
		return "recording that this node has joined"
	}
	p, hasLeader := led[waiting[0].ID()]
	state := "waiting to be added"
	switch {
	case !hasLeader && j.newGroupsOnly && waiting[0].Synced() == 0:
		state = "waiting for this new group to start, which takes a majority of the initial members with their " +
			`first directories; see docs/operations/membership.md, "Add a group"`
	case !hasLeader:
		state = strings.Join(append([]string{"waiting for a leader that lets this node join"}, refusals...), "; ")
	case p.Problem != "":
		state = p.Problem
	case p.Added:
		state = "catching up as a learner"
	}
	return fmt.Sprintf("voting in %d of %d groups; group %q: %s",
		len(all)-len(waiting), len(all), waiting[0].Name(), state)
}

// joinProblem is why the last step for a joining node failed in a group.
type joinProblem struct {
	directory [16]byte
	text      string
}

// advanceJoin starts the next change for a joining node, if it asks for that, and returns the
// node's progress. Without mayJoin, the node may only replace its predecessors. Any goroutine.
func (js *JoinState) advanceJoin(
	r *replica.Replica, h transport.Hello, g joinGroup, replace raft.NodeID, mayJoin bool,
) joinProgress {
	n := js.node
	progress := joinProgress{Commit: r.Committed()}
	active := r.Members()
	m, member := active.Configuration.Member(h.Node)
	if p, ok := n.Join.problems.Load(r.ID()); ok && p.(joinProblem).directory == h.Directory {
		progress.Problem = p.(joinProblem).text
	}
	if active.ID.Index > progress.Commit || active.Configuration.Joint {
		return progress
	}
	progress.Added = member
	if !member && g.Last > 0 && g.Last <= r.Ledger.BaseID().Index {
		// It was sent entries, so it was added. Whether that was committed is no longer in the log.
		progress.Problem = "this node was added before and may have been removed since; " +
			"add it with ChangeMembers (ledgerkv member add), or start it with an empty directory and a new ID"
		return progress
	}
	old, replaces := active.Configuration.Find(replace)
	var changes []raft.MemberChange
	switch _, connected := n.Links.Met(h.Node); {
	case member && m.Address != h.Address && !connected && !m.Voter && !h.Unconfirmed:
		changes = []raft.MemberChange{{Kind: raft.SetAddress, ID: h.Node, Address: h.Address}}
	case len(predecessors(active.Configuration, h)) > 0:
		changes = rejoinStep(active.Configuration, h, g.CaughtUp)
	case m.Voter || m.Promote:
	case !mayJoin || (member && !replaces && n.Join.isRejoining(h)):
		progress.Settled = !member || g.CaughtUp // its predecessor was a learner here, or no member
	case !member:
		// A learner that replaces a member is promoted by a later step, as that member may come back.
		changes = []raft.MemberChange{{Kind: raft.AddLearner, ID: h.Node, Address: h.Address, Directory: h.Directory,
			Priority: old.Priority, Promote: !replaces}}
	case !g.CaughtUp:
	case replaces:
		changes = []raft.MemberChange{{Kind: raft.PromoteMember, ID: h.Node}, {Kind: raft.RemoveMember, ID: old.ID}}
	default:
		changes = []raft.MemberChange{{Kind: raft.PromoteMember, ID: h.Node}}
	}
	if !g.Act || len(changes) == 0 {
		return progress
	}
	recheck := func() error { // checkJoin may have seen an older log, and a member may have come back
		_, err := checkFormerMember(r, h)
		return cmp.Or(err, n.Join.checkReplacedAreLost(h, replace))
	}
	r.StartJoinStep(changes, active.ID, recheck, func(err error) { js.noteJoinStep(r, h, changes, err) })
	return progress
}

// noteJoinStep logs a change that was made for a joining node, or keeps its error for the node's
// next query. Raft loop.
func (js *JoinState) noteJoinStep(r *replica.Replica, h transport.Hello, changes []raft.MemberChange, err error) {
	_, outdated := errors.AsType[*raft.ConfigurationChangedError](err)
	switch {
	case err == nil:
		last := changes[len(changes)-1]
		js.node.Join.problems.Delete(r.ID())
		r.Log.Info("changed the members for a joining node", "peer", h.Node, "change", last.Kind, "member", last.ID)
	case !outdated && !errors.Is(err, raft.ErrConfigurationPending):
		js.node.Join.problems.Store(r.ID(), joinProblem{h.Directory, err.Error()})
	}
}

// rejoinStep returns the next changes for a node that has predecessors, or none while it catches up.
// It is added as a learner, and gets a vote only in the step in which a predecessor loses one. Earlier
// attempts under its name, which are learners, leave at once.
func rejoinStep(c raft.Configuration, h transport.Hello, caughtUp bool) (changes []raft.MemberChange) {
	old := predecessors(c, h)
	m, member := c.Member(h.Node)
	switch {
	case !member:
		add := raft.MemberChange{Kind: raft.AddLearner, ID: h.Node, Address: h.Address, Directory: h.Directory,
			Priority: old[0].Priority, Promote: old[0].Promote}
		if old[0].Replaces.Name() != h.Node.Name() {
			add.Replaces = old[0].Replaces
		}
		changes = append(changes, add)
		old = slices.DeleteFunc(old, func(m raft.Member) bool { return m.Voter })
	case old[0].Voter && !m.Voter && !caughtUp:
		return nil
	case old[0].Voter && !m.Voter:
		changes = append(changes, raft.MemberChange{Kind: raft.PromoteMember, ID: h.Node})
	}
	for _, m := range old {
		changes = append(changes, raft.MemberChange{Kind: raft.RemoveMember, ID: m.ID})
	}
	return changes
}
