package node

import (
	"context"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/raft"
)

// Invite connects to a node that you intend to add to groups, and blocks until that node responds
// or ctx is done. The invited node must have been started with Options.Join, or already be a
// member. If the invited node is not added to a group, the invitation expires after 60,000 ticks.
// That is 10 minutes with the default [Options.TickInterval].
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
func (n *Node) Invite(ctx context.Context, id NodeID, address string) (UUID, error) {
	if err := n.startInvite(id, address); err != nil {
		return UUID{}, err
	}
	for {
		directory, changed, refusal := n.join.invited(id, address)
		if refusal == "" {
			return directory, nil
		}
		select {
		case <-changed:
		case <-n.stop:
			return UUID{}, ErrClosed
		case <-ctx.Done():
			return UUID{}, fmt.Errorf("node: %s at %s could not be invited: %s: %w", id, address, refusal, ctx.Err())
		}
	}
}

// invited returns the directory of a node that has answered at an address. Otherwise it returns why
// the node can't be added yet, and a channel that is closed when that may have changed.
func (js *joinState) invited(id NodeID, address string) (directory UUID, changed <-chan struct{}, refusal string) {
	n := js.node
	m := n.knownNodes
	m.mu.Lock()
	defer m.mu.Unlock()
	x := m.nodes[id]
	switch {
	case id == n.ID():
		return x.directory, nil, ""
	case x.answered && (x.at == "" || x.at == address): // A transport need not report where it has connected.
		return x.directory, nil, ""
	case x.answered && js.memberAt(id, address): // A group has recorded that address already.
		return x.directory, nil, ""
	case x.answered:
		return UUID{}, m.changed, "it answers at " + x.at + " and not there"
	case m.refusals[id] != "":
		return UUID{}, m.changed, m.refusals[id]
	}
	return UUID{}, m.changed, "it has not answered"
}

// memberAt reports whether some group has the node as a member at this address.
func (js *joinState) memberAt(id NodeID, address string) bool {
	n := js.node
	return slices.ContainsFunc(n.replicas(), func(r *replica) bool {
		m, member := r.configuration.Load().Configuration.Member(id)
		return member && n.addressOf(m) == address
	})
}

// needsRedial reports whether the links to an invited node lead to another address than its
// invitation names: an earlier invitation may have named that one. The node then counts as
// unanswered, so needsRedial returns true once.
func (m *knownNodes) needsRedial(id raft.NodeID) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	x, met := m.nodes[id]
	invitation, invited := m.invited[id]
	reached := met && x.answered && x.at != "" // Some transports don't report the address.
	// An answer from elsewhere says nothing about the invitation's address, which goes into the members for good.
	if !invited || !reached || x.at == invitation.address {
		return false
	}
	x.answered, x.format, x.at = false, 0, ""
	m.nodes[id] = x
	return true
}

// startInvite starts connecting to a node that you intend to add to groups. Unlike [Node.Invite],
// it does not wait for a response. Call met with the same id to learn whether the invited
// node has responded.
func (n *Node) startInvite(id NodeID, address string) error {
	if err := id.Validate(); err != nil {
		return err
	}
	if n.transport == nil {
		return ErrAlone
	}
	if id == n.ID() {
		return nil
	}
	m := n.knownNodes
	if n.peers.find(id) == nil {
		m.linkLost(id)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if _, again := m.invited[id]; !again && len(m.invited) >= maxInvited {
		return ErrBusy
	}
	m.invited[id] = invitation{address: address, until: n.ticks.Load() + inviteTicks}
	n.peers.loop.notify()
	return nil
}

// met returns the UUID of the given peer's data directory, or the zero UUID if this node does not
// know it. The second result reports whether this node has an open connection to that peer, for
// example after startInvite.
func (n *Node) met(id NodeID) (UUID, bool) {
	n.knownNodes.mu.Lock()
	defer n.knownNodes.mu.Unlock()
	x, ok := n.knownNodes.nodes[id]
	return x.directory, ok && (x.answered || id == n.ID())
}
