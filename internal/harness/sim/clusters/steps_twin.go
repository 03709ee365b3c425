package clusters

import (
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// foundTwin founds a second cluster with the same name and the same first group. Its first node has the name
// of a node of the main cluster, and its second has not.
func (w *world) foundTwin() {
	if w.twin == nil {
		w.twin = w.newCluster(ByPeers, []node.NodeID{"n2", "other"})
	}
	w.settle()
}

// inviteForeign keeps trying to add a node of the twin to a group.
func (w *world) inviteForeign() bool {
	w.foundTwin()
	foreign := w.twin.hosts[1]
	for _, h := range w.hosts {
		h.stop(false) // A founder's first process says that it is new, and then any release refuses it.
	}
	w.settle()
	g := w.main.groups[0]
	add := []raft.MemberChange{{Kind: raft.AddLearner, ID: foreign.id, Address: foreign.address()}}
	for range 2 * electionTimeout / tick {
		if h := w.main.leader(g); h != nil {
			_, _ = h.replica(g).SubmitChangeAnywhere(add, nil) // The checks notice a success.
		}
		w.advance()
	}
	return true
}

// lendAddress runs a node of the twin for a while at the address of its namesake.
func (w *world) lendAddress() bool {
	w.foundTwin()
	owner, guest := w.main.hosts[1], w.twin.hosts[0]
	if owner.role == outside {
		return false
	}
	home := guest.endpoint
	owner.switchOff()
	guest.stop(false)
	guest.endpoint = owner.endpoint
	w.sleep(5 * electionTimeout)
	guest.stop(false)
	guest.endpoint = home
	owner.off = false
	return true
}
