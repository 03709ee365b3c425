package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/base/outcome"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/raft"
)

// ChangeMembers makes the same membership changes in several groups of one node. See
// [Group.ChangeMembers] for how each group is changed. It first checks the changes in every group.
// If any group refuses them during that check, no group is changed.
//
// ChangeMembers returns the configuration (membership) of groups[0]. If "seen" is not nil, it is
// the entry ID of the configuration that you expect groups[0] to have. The call fails if groups[0]
// has another configuration. This check is skipped if groups[0] already has the changes but another
// group does not, so that you can repeat an interrupted call with the same arguments.
//
// If the call fails after it has changed a group, the error is ErrUncertain and names the groups
// that were changed. Repeat the call to change the remaining groups. After any other error nothing
// was done.
func ChangeMembers(
	ctx context.Context, groups []*Group, changes []raft.MemberChange, seen *raft.EntryID,
) (raft.ConfigurationEntry, error) {
	if len(groups) == 0 {
		return raft.ConfigurationEntry{}, errors.New("node: expected a group whose members are to change, found none")
	}
	if len(groups) == 1 {
		return groups[0].ChangeMembers(ctx, changes, seen)
	}
	var todo []*Group
	for _, g := range groups {
		active, err := g.requestChange(ctx, changeRequest{changes: changes, checkOnly: true})
		if err != nil {
			return raft.ConfigurationEntry{}, fmt.Errorf("group %q: %w", g.Name(), err)
		}
		if len(active.Configuration.Members) == 0 {
			todo = append(todo, g)
		}
	}
	if len(todo) == 0 {
		todo = groups[:1] // for seen and the result
	}
	entry := groups[0].Members()
	for i, g := range todo {
		if g != groups[0] {
			seen = nil
		}
		changed, err := g.ChangeMembers(ctx, changes, seen)
		if err != nil {
			return raft.ConfigurationEntry{}, stoppedAt(todo, i, err)
		}
		if g == groups[0] {
			entry = changed
		}
	}
	return entry, nil
}

// stoppedAt returns the error of a change that was made in groups[:failed] and failed in the next.
func stoppedAt(groups []*Group, failed int, err error) error {
	if failed == 0 {
		return fmt.Errorf("group %q: %w", groups[0].Name(), err)
	}
	var names []string
	for _, g := range groups {
		names = append(names, fmt.Sprintf("%q", g.Name()))
	}
	partial := fault.New(fault.Uncertain, fmt.Sprintf("node: the members were changed in %s but not yet in %s; "+
		"repeat the call to finish", strings.Join(names[:failed], ", "), strings.Join(names[failed:], ", ")))
	return fmt.Errorf("%w: group %s: %w", partial, names[failed], fault.Reason(err))
}

// requestChange repeats a request until a leader has decided on it, or ctx is done. A check returns
// the active configuration if that has the changes already, and otherwise a zero one.
func (g *Group) requestChange(ctx context.Context, request changeRequest) (raft.ConfigurationEntry, error) {
	if request.checkOnly {
		ctx = outcome.Resending(ctx)
	}
	refusal := error(&raft.NotLeaderError{Leader: g.Role().Leader})
	for attempt := 0; ctx.Err() == nil; attempt++ {
		if g.r.HasLeft() && g.r.isRemovalDone(request.changes) {
			return g.Members(), nil
		}
		var entry raft.ConfigurationEntry
		p, err := g.submitChangeAnywhere(request, attempt)
		if err == nil {
			entry, err = p.Wait(ctx)
		}
		switch {
		case err == nil:
			g.awaitConfiguration(ctx, entry.ID)
			return entry, nil
		case errors.Is(err, config.ErrGroupDropped) && g.r.HasLeft() && g.r.arePromotionsDone(request.changes):
			return g.Members(), nil // While the request waited, the learner caught up and replaced this replica.
		case g.retired(): // The next node may be in another cluster.
			return raft.ConfigurationEntry{}, err
		case request.checkOnly && errors.Is(err, config.ErrUncertain): // a check changes nothing
		case ctx.Err() != nil && err == ctx.Err(): // it was never sent
		case MayRepeatChange(err):
			refusal = err
		default:
			return raft.ConfigurationEntry{}, err
		}
		_ = g.r.Node.Pause(ctx) // The next attempt reports the error.
	}
	return raft.ConfigurationEntry{}, fmt.Errorf("%w (gave up waiting: %w)", refusal, ctx.Err())
}

// MayRepeatChange reports whether a change was refused for a temporary reason.
func MayRepeatChange(err error) bool {
	_, waiting := errors.AsType[waitingError](err)
	if errors.Is(err, config.ErrUncertain) || errors.Is(err, ErrOutsider) {
		return false
	}
	return waiting || errors.Is(err, config.ErrNotLeader) || errors.Is(err, raft.ErrConfigurationPending) ||
		errors.Is(err, config.ErrNotAdmitted)
}

// awaitConfiguration waits until Members shows a committed configuration. The change is made either
// way, so the wait is short.
func (g *Group) awaitConfiguration(ctx context.Context, id raft.EntryID) {
	ctx, cancel := context.WithTimeout(ctx, g.r.Node.Opts.ElectionTimeout)
	defer cancel()
	for g.Committed() < id.Index && !g.r.HasLeft() {
		if g.r.Node.Pause(ctx) != nil {
			return
		}
	}
}

// HasLeft reports whether this replica knows that its node was removed from the group. A node that
// joins also sees configurations without itself, until it has caught up with the one that adds it.
func (r *Replica) HasLeft() bool {
	wasMember := !r.Node.Self.Joined() || r.status.directoryNamed.Load() || r.status.removed.Load()
	return wasMember && len(r.configuration.Load().Configuration.Members) > 0 && !r.IsMember()
}

// IsMember reports whether this node is a member of the group, as far as the replica knows.
func (r *Replica) IsMember() bool {
	c := r.configuration.Load()
	return len(c.Configuration.Members) > 0 && r.takesPart(c)
}

// isRemovalDone reports whether changes only remove this node, and nodes that it does not know as
// members. REQUIRES: HasLeft.
func (r *Replica) isRemovalDone(changes []raft.MemberChange) bool {
	removesSelf := false
	for _, c := range changes {
		_, member := r.configuration.Load().Configuration.Find(c.ID)
		self := c.ID == r.Node.ID() || (c.ID == r.Node.Opts.ID && !member)
		if c.Kind != raft.RemoveMember || (member && !self) {
			return false
		}
		removesSelf = removesSelf || self
	}
	return removesSelf
}

// ErrOutsider refuses a membership change that comes from outside the cluster.
var ErrOutsider = errors.New("only a member of the cluster can change its members")

// submitChangeAnywhere hands a request to the leader, which may be this replica. A replica that is
// not a member hears from no leader, so it asks the peers in turn, chosen by attempt.
func (g *Group) submitChangeAnywhere(request changeRequest, attempt int) (*PendingChange, error) {
	if err := g.usable(); err != nil {
		return nil, err
	}
	r, n := g.r, g.r.Node
	request.changes, request.invite = slices.Clone(request.changes), true
	leader := g.Role().Leader
	if r.HasLeft() && !slices.ContainsFunc(n.DataReplicas(), (*Replica).IsMember) {
		return nil, fmt.Errorf("%w: %w, and %s was removed", &raft.NotLeaderError{}, ErrOutsider, n.ID())
	}
	if !r.IsMember() {
		peers := n.Links.PeerIDs()
		leader = raft.None
		if len(peers) > 0 {
			leader = peers[attempt%len(peers)]
		}
	}
	switch {
	case leader == n.ID() || leader == raft.None:
		return g.submitChange(request)
	case n.Links.HasLink(leader):
		return r.calls.forwardChange(leader, &request)
	}
	r.wakeIfQuiet()
	return nil, &raft.NotLeaderError{Leader: g.Role().Leader}
}

// waitingError reports that a change waits for something that the leader has started, such as an invitation.
type waitingError string

func (e waitingError) Error() string { return string(e) }

// inviteAdded dials the nodes that changes would add, to learn their directories and formats. It
// returns nil once all have answered.
func (mc *memberChanges) inviteAdded(changes []raft.MemberChange) (waiting error) {
	for _, c := range changes {
		_, member := mc.core.Configuration().Configuration.Member(c.ID)
		described := c.Directory != [16]byte{} && mc.tooOld(c.ID) == ""
		if (c.Kind != raft.AddLearner && c.Kind != raft.AddVoter) || member || described || c.Address == "" {
			continue
		}
		if err := mc.node.Links.StartInvite(c.ID, c.Address); err != nil {
			return err
		}
		if _, _, refusal := mc.node.invited(c.ID, c.Address); refusal != "" && waiting == nil {
			waiting = waitingError(fmt.Sprintf("node: %s at %s could not be invited: %s; nothing was done",
				c.ID, c.Address, refusal))
		}
	}
	return waiting
}
