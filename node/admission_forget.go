package node

import (
	"errors"
	"maps"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/node/transport"
)

// This file forgets the nodes whose records the catalog has deleted, so that replacing nodes takes no growing space.
// Another directory could then connect under such an ID. That keeps the rule of docs/internals/adr/0005, because
// no quorum here counts the ID, and any configuration that could count it later names the directory.

// settledTimeouts is how many ElectionTimeouts after its last handshake a node may be forgotten. Until then, it may
// have a connection that the transport can't close yet.
const settledTimeouts = 40

var errForgotten = errors.New("the node is no longer a member")

// forgetDeparted forgets the nodes that nothing refers to any more.
func (c *catalogLoop) forgetDeparted(s *catalog.State) error {
	if s == c.forgotAt || !s.MayHaveForgotten() || c.node.transport == nil {
		return nil
	}
	err := c.node.identity.forgetAllBut(c.referencedNodes(s))
	if err == nil {
		c.forgotAt = s
	}
	return err
}

// referencedNodes returns the nodes that must not be forgotten, besides the current members and peers.
func (c *catalogLoop) referencedNodes(s *catalog.State) map[NodeID]bool {
	n := c.node
	keep := map[NodeID]bool{n.ID(): true}
	for _, x := range s.Nodes {
		keep[x.ID] = true
	}
	// A first configuration from Peers names no directories, and relies on the pins. Its group may not be open.
	for _, p := range n.opts.Peers {
		keep[p.ID] = true
	}
	for _, m := range n.identity.clusterFile().Catalog.Members.Members {
		keep[m.ID] = true
	}
	return keep
}

// forgetAllBut removes the other nodes from the node file and from memory, unless they are members, peers or invited.
func (ni *nodeIdentity) forgetAllBut(keep map[NodeID]bool) error {
	n := ni.node
	ni.mu.Lock() // No handshake runs meanwhile.
	defer ni.mu.Unlock()
	departed := func(id NodeID) bool { return !keep[id] && n.peers.find(id) == nil && !ni.isMember(id) }
	gone := n.knownNodes.settled(n.ticks.Load(), uint64(settledTimeouts*n.opts.ElectionTimeout/n.opts.TickInterval))
	maps.DeleteFunc(gone, func(id NodeID, _ UUID) bool { return !departed(id) })
	pins := slices.DeleteFunc(slices.Clone(ni.stored.Pins), func(p Pin) bool {
		_, forgotten := gone[p.Node]
		return forgotten
	})
	if len(pins) < len(ni.stored.Pins) {
		if err := ni.editIdentity(func(id *Identity) { id.Pins = pins }); err != nil {
			return err
		}
	}
	for _, id := range slices.Sorted(maps.Keys(gone)) {
		for _, class := range transport.Classes { // It must pass a new handshake before it sends anything.
			n.transport.Disconnect(id, class, errForgotten)
		}
		delete(ni.recognisedBy, id)
		delete(ni.processes, id)
		n.runs.forgetPeer(gone[id])
		for _, r := range n.replicas() {
			r.mismatchedPeers.Delete(id)
		}
	}
	n.knownNodes.forget(gone, keep)
	return nil
}

// settled returns the directories of the nodes that are not invited, and have had no handshake for some ticks.
func (m *knownNodes) settled(now, ticks uint64) map[NodeID]UUID {
	m.mu.Lock()
	defer m.mu.Unlock()
	found := map[NodeID]UUID{}
	for id, x := range m.nodes {
		if _, invited := m.invited[id]; !invited && (x.process == 0 || x.metAt+ticks <= now) {
			found[id] = x.directory
		}
	}
	return found
}

// forget deletes nodes, and the refusals of all that are neither known nor kept.
func (m *knownNodes) forget(gone map[NodeID]UUID, keep map[NodeID]bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for id := range gone {
		delete(m.nodes, id)
	}
	maps.DeleteFunc(m.refusals, func(id NodeID, _ string) bool {
		_, known := m.nodes[id]
		_, invited := m.invited[id]
		return !known && !invited && !keep[id]
	})
}

// forgetPeer drops the mark of a directory. Any goroutine.
func (l *runLog) forgetPeer(directory UUID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.file.peers = slices.DeleteFunc(l.file.peers, func(m runMark) bool { return m.directory == directory })
	l.unsaved.Store(true)
}
