package admission

import (
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/raft"
)

// A new replica must not vote if it may replace one that has voted, or if the members in its settings may be out of
// date. It then begins dormant, and waits for its registration in the catalog (docs/internals/adr/0015).

// NeedsRegistration reports whether a new replica must wait for the catalog.
func (gate *Gate) NeedsRegistration() bool {
	n := gate.node
	gate.mu.Lock()
	defer gate.mu.Unlock()
	switch {
	case gate.HasCatalog():
		return !gate.isFreshJoiner()
	case len(gate.stored.Groups) == 0:
		return false // A catalog is built from running groups, so the first one can't wait for it.
	case !gate.Joined() && gate.peersAreOutdated():
		return true // Starting from Peers could give the group a second majority.
	case gate.Joined() && !gate.HasOtherMembers() && slices.ContainsFunc(n.DataReplicas(), RunsAsMember):
		return true // The node has begun from seeds and is alone, so only a catalog can give the group its members.
	}
	return gate.mayHaveMissedCatalog()
}

// isFreshJoiner reports whether the node was invited while it opened its groups, and is no member of the catalog
// yet. It can't have had a replica that voted.
func (gate *Gate) isFreshJoiner() bool {
	if !gate.Joined() || !gate.StartedEmpty || gate.node.Rollbacks() > 0 {
		return false // The directory may have a past in this cluster.
	}
	r := gate.node.Replica(catalog.GroupID)
	return r == nil || r.Synced() == 0
}

// mayHaveMissedCatalog reports whether the other members may have a catalog. Once a directory has run with others,
// it may have crashed before it stored the catalog, or be a copy from before then. mu is held.
func (gate *Gate) mayHaveMissedCatalog() bool {
	n := gate.node
	if gate.Joined() {
		return gate.Restarted && (gate.IsBound() || n.Runs.RemembersPeers())
	}
	switch {
	case len(n.Opts.Peers) <= 1:
		return false // peersAreOutdated detects that others have joined the only initial member.
	case gate.Restarted:
		return gate.stored.Admitted || gate.IsBound() // An earlier process may have run with the others.
	}
	// In its first run, the node can have missed a catalog only once a group runs.
	return gate.IsBound() && slices.ContainsFunc(n.DataReplicas(), RunsAsMember)
}

// peersAreOutdated reports whether Options.Peers must not start a group: others have joined the only initial
// member, or the initial members that remain are no majority. mu is held.
func (gate *Gate) peersAreOutdated() bool {
	n := gate.node
	if len(n.Opts.Peers) == 1 {
		return len(gate.stored.Pins) > 0 || gate.HasOtherMembers() || n.Runs.RemembersPeers()
	}
	if !gate.HasOtherMembers() { // No group is open yet, but a pin shows who has rejoined.
		return !IsMajority(n.Opts.Members(), func(id raft.NodeID) bool {
			replaces := func(p Pin) bool { return p.Node != id && p.Node.Name() == id }
			return !slices.ContainsFunc(gate.stored.Pins, replaces)
		})
	}
	return !IsMajority(n.Opts.Members(), gate.IsInDataGroup)
}
