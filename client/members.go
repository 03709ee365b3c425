package client

import (
	"context"
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// ErrConfigurationChanged means that a conditional membership change was refused, because the
// group's configuration (its membership) has changed since the caller read it. Read the members
// again, and check whether you still want the change.
var ErrConfigurationChanged = errors.New(
	"client: the members of the group have changed; nothing was done, read them and decide again")

// ErrNoMajority means that a membership change was refused, because it would leave the group
// without a majority of working voters. A working voter is one that responds and can store entries.
// The *InvalidError that wraps ErrNoMajority has the details. MemberChange.Force overrides the
// check.
var ErrNoMajority = errors.New("client: the change would leave the group without a reachable majority")

// ChangeKind is the type of a MemberChange.
type ChangeKind uint8

// The kinds of changes.
const (
	// AddLearner adds a non-voting member. See also MemberChange.Promote.
	AddLearner ChangeKind = 1
	// AddVoter adds a voter without waiting for it to catch up. Prefer AddLearner with
	// MemberChange.Promote set. In a group from [Client.CreateGroup], the node is first added as such a
	// learner, in a step of its own, and gets its vote once it has a replica.
	AddVoter ChangeKind = 2
	// RemoveMember removes a node from the group.
	RemoveMember ChangeKind = 3
	// PromoteMember makes a learner a voter immediately. DemoteMember makes a voter a learner.
	PromoteMember ChangeKind = 4
	DemoteMember  ChangeKind = 5
	// SetAddress changes a node's peer address, at which the other nodes connect to it.
	SetAddress ChangeKind = 6
	// SetPriority changes a node's leader priority. A voter with a higher priority is preferred as
	// leader.
	SetPriority ChangeKind = 7
)

// MemberChange is one requested change to a group's members. A change that is already in effect
// does nothing.
type MemberChange struct {
	Kind ChangeKind
	// ID is the node to change.
	ID string
	// Address is the host:port at which the other nodes connect to the node. AddLearner, AddVoter
	// and SetAddress use this field.
	Address string
	// Priority ranges from 0 to 255. A voter with a higher priority is preferred as leader.
	// AddLearner, AddVoter and SetPriority use this field.
	Priority uint16
	// Promote applies to AddLearner: the learner becomes a voter once it has caught up. If Promote
	// is set, Replaces can name a member that is removed in the same step as the promotion.
	Promote  bool
	Replaces string
	// Force skips the check that a majority of the resulting set of voters is reachable. Without
	// such a majority, the group stalls until enough voters return. Setting Force on one change
	// skips the check for the whole call of [Client.ChangeMembers].
	Force bool
}

// Members returns a group's members, as known to the node that responds. If group is "", Members
// returns the nodes of the cluster. A user needs some right on a group that it names.
func (c *Client) Members(ctx context.Context, group string) (Members, error) {
	return c.members(ctx, group, false)
}

// LeaderMembers returns a group's members as known to its leader, with the replication progress of
// each member.
func (c *Client) LeaderMembers(ctx context.Context, group string) (Members, error) {
	return c.members(ctx, group, true)
}

func (c *Client) members(ctx context.Context, group string, leader bool) (Members, error) {
	var result rpc.MembersResult
	r := newRequest(group, rpc.VerbMembers, &rpc.MembersArgs{Leader: leader}, &result)
	r.AnyReplica = !leader
	if err := c.do(ctx, r); err != nil {
		return Members{}, err
	}
	m := Members{
		Cluster:       result.Cluster,
		Leader:        result.Leader,
		Term:          result.Term,
		Members:       membersFrom(result.Members),
		Configuration: ConfigurationID{model.Index(result.SeenIndex), result.SeenTerm},
		Joint:         result.Joint,
		Committed:     result.Committed,
		Last:          model.Index(result.Last),
	}
	for _, member := range m.Members {
		c.learn(member.ID, member.Client)
	}
	return m, nil
}

// ChangeMembers applies all the changes to a group's members atomically, and returns once the
// changes are in effect. A learner that is added with Promote becomes a voter later, once it has
// caught up. A node that is added must be running, and must have been started in join mode
// ("ledgerkv server --join"). If another change is in progress, ChangeMembers waits for that change
// to finish.
//
// The argument "seen" makes the changes conditional. Pass the address of the Configuration field
// that [Client.LeaderMembers] returned, or nil for unconditional changes. Conditional changes are
// made only if the membership has not changed since you read it. A conditional request is
// idempotent, so the client resends it if no response arrives.
//
// ChangeMembers returns ErrConfigurationChanged if "seen" no longer identifies the current
// membership. It returns an *InvalidError for an impossible change, such as removing the last voter
// or leaving no reachable majority (ErrNoMajority). After ErrUncertain, read the members to learn
// the outcome. If the error matches both ErrUncertain and ErrConfigurationChanged, the client
// resent the request, and an earlier attempt has probably made the changes.
func (c *Client) ChangeMembers(ctx context.Context, group string, changes []MemberChange, seen *ConfigurationID) error {
	args := changeArgs(changes)
	if seen != nil {
		args.Seen, args.SeenIndex, args.SeenTerm = true, uint64(seen.Index), seen.Term
	}
	r := newRequest(group, rpc.VerbChange, args, &rpc.Empty{})
	r.Repeatable = seen != nil
	return c.do(ctx, r)
}

// CheckMemberChanges is a dry run of [Client.ChangeMembers]. If ChangeMembers would refuse the
// changes now, CheckMemberChanges returns the same error. It changes nothing, so a caller can check
// several groups before changing any of them.
func (c *Client) CheckMemberChanges(ctx context.Context, group string, changes []MemberChange) error {
	return c.do(ctx, newRequest(group, rpc.VerbCheckChange, changeArgs(changes), &rpc.Empty{}))
}

// PlanReplacement returns the changes that replace the member old with the node id, whose peer port is at address.
// Pass them to [Client.ChangeCluster], or to [Client.ChangeMembers] for one group. The new node inherits the role and
// priority of the old one. A voter is removed only once the new node has caught up.
//
// There are no changes if the replacement is in progress or complete. PlanReplacement fails if another node is
// replacing old, and with ErrNotFound if neither node is a member.
func (m Members) PlanReplacement(old, id, address string) ([]MemberChange, error) {
	if id == old {
		return nil, &InvalidError{Field: "member", Problem: fmt.Sprintf("expected a new ID for the new node, found %q", id)}
	}
	before, isMember := m.Member(old)
	x, added := m.Member(id)
	for _, other := range m.Members {
		if other.Replaces == old && other.ID != id {
			return nil, fmt.Errorf("%s is to replace %s already; to cancel that, run: ledgerkv member remove %s",
				other.ID, old, other.ID)
		}
	}
	switch {
	case !isMember && !added:
		return nil, &InvalidError{Field: "member", Err: ErrNotFound, Problem: fmt.Sprintf("%q is not a member", old)}
	case added && x.Peer != address:
		return nil, fmt.Errorf("%s is a member already, at %s", id, x.Peer)
	case !isMember, added && x.Replaces == old, before.Leaves:
		return nil, nil
	case added && x.Voter:
		return []MemberChange{{Kind: RemoveMember, ID: old}}, nil
	case before.Voter:
		return []MemberChange{{
			Kind: AddLearner, ID: id, Address: address, Priority: before.Priority,
			Promote: true, Replaces: old,
		}}, nil
	}
	// If the old learner was to replace another node, the new learner inherits that.
	return []MemberChange{{Kind: RemoveMember, ID: old},
		{Kind: AddLearner, ID: id, Address: address, Priority: before.Priority,
			Promote: before.Promote, Replaces: before.Replaces}}, nil
}

func changeArgs(changes []MemberChange) *rpc.ChangeArgs {
	var args rpc.ChangeArgs
	for _, x := range changes {
		args.Changes = append(args.Changes, rpc.MemberChange{
			Kind: uint8(x.Kind), ID: x.ID, Address: x.Address, Priority: x.Priority,
			Promote: x.Promote, Replaces: x.Replaces, Force: x.Force,
		})
	}
	return &args
}
