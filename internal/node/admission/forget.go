package admission

import (
	"errors"
	"maps"
	"slices"

	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// This file forgets the nodes whose records the catalog has deleted, so that replacing nodes takes no growing space.
// Another directory could then connect under such an ID. That keeps the rule of docs/internals/adr/0005, because
// no quorum here counts the ID, and any configuration that could count it later names the directory.

// settledTimeouts is how many ElectionTimeouts after its last handshake a node may be forgotten. Until then, it may
// have a connection that the transport can't close yet.
const settledTimeouts = 40

var errForgotten = errors.New("the node is no longer a member")

// ForgetAllBut removes the other nodes from the node file and from memory, unless they are members, peers or invited.
func (gate *Gate) ForgetAllBut(keep map[raft.NodeID]bool) error {
	n := gate.node
	gate.mu.Lock() // No handshake runs meanwhile.
	defer gate.mu.Unlock()
	departed := func(id raft.NodeID) bool { return !keep[id] && !n.Links.IsPeer(id) && !gate.node.IsMember(id) }
	gone := n.Roster.Settled(n.CurrentTick(), uint64(settledTimeouts*n.Opts.ElectionTimeout/n.Opts.TickInterval))
	maps.DeleteFunc(gone, func(id raft.NodeID, _ model.UUID) bool { return !departed(id) })
	pins := slices.DeleteFunc(slices.Clone(gate.stored.Pins), func(p Pin) bool {
		_, forgotten := gone[p.Node]
		return forgotten
	})
	if len(pins) < len(gate.stored.Pins) {
		if err := gate.editIdentity(func(id *Identity) { id.Pins = pins }); err != nil {
			return err
		}
	}
	for _, id := range slices.Sorted(maps.Keys(gone)) {
		for _, class := range transport.Classes { // It must pass a new handshake before it sends anything.
			n.Links.Transport.Disconnect(id, class, errForgotten)
		}
		delete(gate.recognisedBy, id)
		delete(gate.processes, id)
		n.ForgetPeer(id, gone[id])
	}
	n.Roster.Forget(gone, keep)
	return nil
}
