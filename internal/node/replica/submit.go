package replica

import (
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
)

// StartTransfer starts transferring the group's leadership to another voter. Unlike
// [Group.Transfer], it does not wait. Identify the voter by its ID as a member, which can differ from
// its Options.ID. Use [Group.Role] to see whether leadership has moved.
func (g *Group) StartTransfer(to raft.NodeID) error {
	g = g.current()
	if err := g.usable(); err != nil {
		return err
	}
	g.r.tell(startTransfer{to})
	return nil
}

// SubmitChange starts a change of the group's membership. Unlike [Group.ChangeMembers], it works
// only on the leader and does not wait. It copies its arguments. To add a node, first call
// [Runtime.Invite] or set MemberChange.Directory, so that this node knows the new node's directory UUID.
// Besides the errors of ChangeMembers, [PendingChange.Wait] can return *NotLeaderError or
// raft.ErrConfigurationPending. After either error nothing was done, and you can retry.
func (g *Group) SubmitChange(changes []raft.MemberChange, seen *raft.EntryID) (*PendingChange, error) {
	g = g.current()
	return g.submitChange(changeRequest{changes: slices.Clone(changes), seen: cloneID(seen)})
}

// SubmitChangeAnywhere starts a change of the group's membership without waiting. Unlike
// SubmitChange, it works on any member. It sends the change to the currently known leader,
// and does not retry.
func (g *Group) SubmitChangeAnywhere(changes []raft.MemberChange, seen *raft.EntryID) (*PendingChange, error) {
	g = g.current()
	return g.submitChangeAnywhere(changeRequest{changes: changes, seen: cloneID(seen)}, 0)
}

// SubmitFormat starts raising the group's entry format. Unlike [Group.RaiseFormat], it works only
// on the leader, needs a nonzero format, and does not wait.
func (g *Group) SubmitFormat(to uint32) (*request.Pending, error) {
	g = g.current()
	if err := g.usable(); err != nil {
		return nil, err
	}
	return g.r.submitFormat(to, nil), nil
}

// Submit starts an append to a store or a machine, without waiting. With forward, a follower sends it to the leader.
func (r *Replica) Submit(body []byte, forward bool) (*request.Pending, error) {
	return r.Group().start(AppendOptions{Forward: forward}, nil, body, ledger.BodyChecksum(body), nil)
}

// SubmitRead starts a linearizable read without waiting.
func (r *Replica) SubmitRead() (*request.Pending, error) { return r.Group().SubmitRead() }
