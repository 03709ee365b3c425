package roster

import (
	"maps"

	"github.com/ledgerkv/ledgerkv/raft"
)

// invitation is where a node is dialed that no configuration names yet.
type invitation struct {
	address string
	until   uint64 // ticks
}

// Invite has a node dialed for inviteTicks. It returns false if too many are invited.
func (r *Roster) Invite(id raft.NodeID, address string, now uint64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, again := r.invited[id]; !again && len(r.invited) >= maxInvited {
		return false
	}
	r.invited[id] = invitation{address: address, until: now + inviteTicks}
	return true
}

// IsInvited reports whether a node was invited.
func (r *Roster) IsInvited(id raft.NodeID) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, invited := r.invited[id]
	return invited
}

// NeedsRedial reports whether the links to an invited node lead to another address than its
// invitation names: an earlier invitation may have named that one. The node then counts as
// unanswered, so NeedsRedial returns true once.
func (r *Roster) NeedsRedial(id raft.NodeID) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	x, met := r.nodes[id]
	invitation, invited := r.invited[id]
	reached := met && x.Answered && x.At != "" // Some transports don't report the address.
	// An answer from elsewhere says nothing about the invitation's address, which goes into the members for good.
	if !invited || !reached || x.At == invitation.address {
		return false
	}
	x.Answered = false
	x.Format = 0
	x.At = ""
	r.nodes[id] = x
	return true
}

// NoteCaller records a message from a node that is not a peer, and reports whether the node is a
// new unknown caller. Any goroutine.
func (r *Roster) NoteCaller(id raft.NodeID, tick uint64) (first bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, known := r.unknownCallers[id]
	r.unknownCallers[id] = tick
	return !known
}

// NonMembers returns the addresses of nodes that are dialed though they are not members: invited
// nodes and unknown callers. It forgets those that have become members or have long been silent;
// heard returns the tick of a peer's last message. temporary reports that such nodes remain, and
// have to be checked again later.
func (r *Roster) NonMembers(
	members Addresses, now, grace uint64, heard func(raft.NodeID) uint64,
) (addresses Addresses, temporary bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	addresses = Addresses{}
	maps.DeleteFunc(r.unknownCallers, func(id raft.NodeID, last uint64) bool {
		return len(members[id]) > 0 || max(last, heard(id))+grace <= now
	})
	maps.DeleteFunc(r.invited, func(id raft.NodeID, x invitation) bool {
		return len(members[id]) > 0 || x.until <= now
	})
	for id := range r.unknownCallers {
		if x := r.nodes[id]; x.Address != "" {
			addresses[id] = []string{x.Address}
		}
	}
	for id, x := range r.invited {
		addresses[id] = []string{x.address}
	}
	return addresses, len(addresses) > 0
}
