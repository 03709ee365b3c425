package roster

import (
	"maps"
	"slices"

	"github.com/ledgerkv/ledgerkv/raft"
)

// Addresses holds the addresses of nodes, the likeliest first.
type Addresses map[raft.NodeID][]string

// Add adds an address of a node. An empty one says only that the node is a peer.
func (p Addresses) Add(id raft.NodeID, address string) {
	known := p[id]
	if address != "" && !slices.Contains(known, address) {
		known = append(known, address)
	}
	p[id] = known
}

// Hint records a member's possible address, and reports whether that is new.
func (r *Roster) Hint(id raft.NodeID, address string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	isNew := r.hints[id] != address
	r.hints[id] = address
	return isNew
}

// KeepHints drops the hints for other nodes than members, and returns a copy of the rest.
func (r *Roster) KeepHints(members Addresses) map[raft.NodeID]string {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.hints, func(id raft.NodeID, _ string) bool {
		_, member := members[id]
		return !member
	})
	return maps.Clone(r.hints)
}
