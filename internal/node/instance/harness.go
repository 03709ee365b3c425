package instance

import (
	"github.com/ledgerkv/ledgerkv/internal/node/loop"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// These methods are for a harness that runs nodes with Options.Manual on one goroutine. It calls
// Tick and turns the Loops. As it must not block, it starts work and polls the outcome.

// harness has the methods for a node.
type harness struct{ n *Node }

// Tick wakes each of the node's event loops whose timer is due.
func (w harness) Tick() { w.n.runTicks(1) }

// Loops returns the node's current event loops. The set changes when peers are added or removed.
func (w harness) Loops() []*loop.Loop { return w.n.AllLoops() }

// StartInvite starts [replica.Runtime.Invite]. Met tells whether the invited node has responded.
func (w harness) StartInvite(id raft.NodeID, address string) error {
	return w.n.Links.StartInvite(id, address)
}

// Met returns the UUID of a peer's data directory, and whether that peer is connected.
func (w harness) Met(id raft.NodeID) (model.UUID, bool) { return w.n.Links.Met(id) }

// Woken returns the number of the node's event loops that have been woken since their last call of
// [loop.Loop.Turn]. Without Options.Manual, Woken returns 0. The count can include loops that
// Loops no longer returns because their peer was removed.
func (w harness) Woken() int { return int(w.n.Woken.Load()) }

// JoinRound sends one round of join requests to Options.Seeds and to the members that this node
// knows. Joining takes several rounds. A test harness calls it periodically, instead of [Node.StartJoin].
// On a member, it asks only if the node has no leader, or an address has changed.
func (w harness) JoinRound() { w.n.joining.Round() }

// CreateGroup starts the catalog write of [Node.CreateGroup]. If the catalog refuses such a write, the Data of its
// result is the error.
func (w harness) CreateGroup(g model.NewGroup) (*request.Pending, error) {
	return w.n.catalog.StartCreateGroup(g)
}

// DropGroup starts the catalog write of [Node.DropGroup].
func (w harness) DropGroup(name string) (*request.Pending, error) {
	return w.n.catalog.StartDropGroup(name)
}

// ChangeMembers starts the catalog write of [Node.ChangeMembers]. It does not check the changes in any
// group. To add a node, invite it first.
func (w harness) ChangeMembers(changes []raft.MemberChange) (*request.Pending, error) {
	return w.n.catalog.StartChangeMembers(w.n.catalog.State(), changes)
}

// CatalogReplica returns the node's replica of the catalog, or nil.
func (w harness) CatalogReplica() *replica.Group {
	if r := w.n.catalog.Replica(); r != nil {
		return r.Group()
	}
	return nil
}

// StartLeave starts [Node.Leave].
func (w harness) StartLeave() { w.n.catalog.StartLeave() }

// Leaving returns nil once [Node.Leave] would return.
func (w harness) Leaving() error { return w.n.catalog.DelaysStop() }

// Harness returns the methods for the simulator.
func (n *Node) Harness() harness { return harness{n} }
