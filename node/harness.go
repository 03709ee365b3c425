package node

import (
	"cmp"
	"context"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/raft"
)

// These methods are for a harness that runs nodes with Options.Manual on one goroutine. It calls
// Tick and turns the Loops. As it must not block, it starts work and polls the outcome.

// harness has the methods for a node. Node.Internal offers them.
type harness struct{ n *Node }

// groupHarness has the methods for a group.
type groupHarness struct{ g *Group }

// Internal is for LedgerKV's own packages. Its result may change in any release.
func (g *Group) Internal() groupHarness { return groupHarness{g} }

// Tick wakes each of the node's event loops whose timer is due.
func (w harness) Tick() { w.n.runTicks(1) }

// Loops returns the node's current event loops. The set changes when peers are added or removed.
func (w harness) Loops() []*Loop { return w.n.allLoops() }

// StartInvite starts [Node.Invite]. Met tells whether the invited node has responded.
func (w harness) StartInvite(id NodeID, address string) error { return w.n.startInvite(id, address) }

// Met returns the UUID of a peer's data directory, and whether that peer is connected.
func (w harness) Met(id NodeID) (UUID, bool) { return w.n.met(id) }

// Woken returns the number of the node's event loops that have been woken since their last call of
// [Loop.Turn]. Without Options.Manual, Woken returns 0. The count can include loops that
// Loops no longer returns because their peer was removed.
func (w harness) Woken() int { return int(w.n.woken.Load()) }

// Ready reports whether the loop may have work to do: that is, whether it has been woken since the
// last call of [Loop.Turn] began.
func (l *Loop) Ready() bool { return len(l.wake) > 0 }

// Turn does a bounded amount of the loop's pending work, and reports whether work remains. Turn is
// safe to call when there is no work.
func (l *Loop) Turn() bool {
	select {
	case <-l.wake:
		l.count(-1)
	default:
	}
	more := l.turn()
	if more {
		l.notify()
	}
	return more
}

// StartTransfer starts transferring the group's leadership to another voter. Unlike
// [Group.Transfer], it does not wait. Identify the voter by its [Node.ID], which can differ from
// its Options.ID. Use [Group.Role] to see whether leadership has moved.
func (w groupHarness) StartTransfer(to NodeID) error {
	g := w.g.current()
	if err := g.usable(); err != nil {
		return err
	}
	g.r.runOnOwner(func(d *driver) {
		if d.r.failed() {
			return
		}
		if err := d.transferOnRequest(to); err != nil {
			g.r.log.Warn("leadership is not transferred", "to", to, "err", err)
		}
	})
	return nil
}

// JoinRound sends one round of join requests to Options.Seeds and to the members that this node
// knows. Joining takes several rounds. A test harness calls it periodically, instead of [Node.StartJoin].
// On a member, it asks only if the node has no leader, or an address has changed.
func (w harness) JoinRound() {
	n := w.n
	if j := n.join.joiner; j != nil && (!j.begin() || j.round(context.Background())) {
		n.join.joiner = nil
	}
	n.locator.roundIfDue()
}

// SubmitRead starts a linearizable read without waiting.
func (w groupHarness) SubmitRead() (*Pending, error) { return w.g.submitRead() }

// SubmitChange starts a change of the group's membership. Unlike [Group.ChangeMembers], it works
// only on the leader and does not wait. It copies its arguments. To add a node, first call
// Node.Invite or set MemberChange.Directory, so that this node knows the new node's directory UUID.
// Besides the errors of ChangeMembers, [PendingChange.Wait] can return *NotLeaderError or
// raft.ErrConfigurationPending. After either error nothing was done, and you can retry.
func (w groupHarness) SubmitChange(changes []MemberChange, seen *raft.EntryID) (*PendingChange, error) {
	g := w.g.current()
	return g.submitChange(changeRequest{changes: slices.Clone(changes), seen: cloneID(seen)})
}

// SubmitChangeAnywhere starts a change of the group's membership without waiting. Unlike
// SubmitChange, it works on any member. It sends the change to the currently known leader,
// and does not retry.
func (w groupHarness) SubmitChangeAnywhere(changes []MemberChange, seen *raft.EntryID) (*PendingChange, error) {
	g := w.g.current()
	return g.submitChangeAnywhere(changeRequest{changes: changes, seen: cloneID(seen)}, 0)
}

// SubmitFormat starts raising the group's entry format. Unlike [Group.RaiseFormat], it works only
// on the leader, needs a nonzero format, and does not wait.
func (w groupHarness) SubmitFormat(to uint32) (*Pending, error) {
	g := w.g.current()
	if err := g.usable(); err != nil {
		return nil, err
	}
	return g.r.submitFormat(to, nil), nil
}

// CreateGroup starts the catalog write of [Node.CreateGroup]. If the catalog refuses such a write, the Data of its
// result is the error.
func (w harness) CreateGroup(g NewGroup) (*Pending, error) {
	request := (w.n.boot + w.n.catalog.requests.Add(2)) | 1
	return w.n.catalog.submitCommand(w.n.catalog.createCommand(w.n.catalog.state(), g, request))
}

// DropGroup starts the catalog write of [Node.DropGroup].
func (w harness) DropGroup(name string) (*Pending, error) {
	return w.n.catalog.submitCommand(dropCommand(w.n.catalog.state(), name))
}

// ChangeMembers starts the catalog write of [Node.ChangeMembers]. It does not check the changes in any
// group. To add a node, invite it first.
func (w harness) ChangeMembers(changes []MemberChange) (*Pending, error) {
	return w.n.catalog.submitCommand(w.n.catalog.changeCommand(w.n.catalog.state(), changes))
}

// CatalogReplica returns the node's replica of the catalog, or nil.
func (w harness) CatalogReplica() *Group {
	if r := w.n.catalog.replica(); r != nil {
		return &Group{r}
	}
	return nil
}

// StartLeave starts [Node.Leave].
func (w harness) StartLeave() { w.n.catalog.startLeave() }

// Leaving returns nil once [Node.Leave] would return.
func (w harness) Leaving() error { return w.n.catalog.delaysStop() }

// ConfirmLeaving is like Leaving, but first asks the leaders whether they can do without this node. It blocks.
func (w harness) ConfirmLeaving(ctx context.Context) error {
	w.n.catalog.confirmMajorities(ctx)
	return w.Leaving()
}

func (c *catalogLoop) submitCommand(command catalog.Command, invalid error) (*Pending, error) {
	c.demand()
	if err := cmp.Or(c.catalogProblem(), invalid); err != nil {
		return nil, err
	}
	return c.submit(command)
}
