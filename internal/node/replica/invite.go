package replica

import (
	"context"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// Invite connects to a node that you intend to add to groups, and blocks until that node responds
// or ctx is done. The invited node must have been started with Options.Join, or already be a
// member. If the invited node is not added to a group, the invitation expires after 60,000 ticks.
// That is 10 minutes with the default Options.TickInterval.
//
// Invite returns the UUID of the invited node's data directory. A leader needs that UUID to add the
// node. If the inviting node is the leader, it remembers the UUID. Otherwise you can pass the UUID
// in MemberChange.Directory. You need not call Invite before [Group.ChangeMembers], which invites
// new nodes itself.
//
// Invite returns ErrBusy if 64 other nodes are already invited, and ErrAlone if this node does not
// listen for peers. If ctx is done first, the error wraps ctx's error and says why the node could
// not be invited. Invite can also return ErrClosed. A node is refused if the cluster has recorded a
// different data directory for the node's ID. Give such a node a new ID.
func (n *Runtime) Invite(ctx context.Context, id raft.NodeID, address string) (model.UUID, error) {
	if err := n.Links.StartInvite(id, address); err != nil {
		return model.UUID{}, err
	}
	for {
		directory, changed, refusal := n.invited(id, address)
		if refusal == "" {
			return directory, nil
		}
		select {
		case <-changed:
		case <-n.Stop:
			return model.UUID{}, config.ErrClosed
		case <-ctx.Done():
			return model.UUID{}, fmt.Errorf("node: %s at %s could not be invited: %s: %w",
				id, address, refusal, ctx.Err())
		}
	}
}

// invited returns the directory of a node that has answered at an address. Otherwise it returns why
// the node can't be added yet, and a channel that is closed when that may have changed.
func (n *Runtime) invited(
	id raft.NodeID, address string,
) (directory model.UUID, changed <-chan struct{}, refusal string) {
	x, refusal, changed := n.Roster.Watch(id)
	switch {
	case id == n.ID():
		return x.Directory, nil, ""
	case x.Answered && (x.At == "" || x.At == address): // A transport need not report where it has connected.
		return x.Directory, nil, ""
	case x.Answered && n.memberAt(id, address): // A group has recorded that address already.
		return x.Directory, nil, ""
	case x.Answered:
		return model.UUID{}, changed, "it answers at " + x.At + " and not there"
	case refusal != "":
		return model.UUID{}, changed, refusal
	}
	return model.UUID{}, changed, "it has not answered"
}

// memberAt reports whether some group has the node as a member at this address.
func (n *Runtime) memberAt(id raft.NodeID, address string) bool {
	return slices.ContainsFunc(n.Replicas(), func(r *Replica) bool {
		m, member := r.configuration.Load().Configuration.Member(id)
		return member && n.AddressOf(m) == address
	})
}
