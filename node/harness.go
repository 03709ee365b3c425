package node

import (
	"cmp"
	"context"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/raft"
)

// These methods are for a harness that runs nodes with Options.Manual on one goroutine. It calls
// Node.Tick and turns Node.Loops. As it must not block, it starts work and polls the outcome.

// Woken returns the number of the node's event loops that have been woken since their last call of
// [Loop.Turn]. Without Options.Manual, Woken returns 0. The count can include loops that
// [Node.Loops] no longer returns because their peer was removed.
//
// Deprecated: It is exported only for LedgerKV's simulator. Test with package kv/kvtest.
func (n *Node) Woken() int { return int(n.woken.Load()) }

// Ready reports whether the loop may have work to do: that is, whether it has been woken since the
// last call of [Loop.Turn] began.
//
// Deprecated: It is exported only for LedgerKV's simulator. Test with package kv/kvtest.
func (l *Loop) Ready() bool { return len(l.wake) > 0 }

// Turn does a bounded amount of the loop's pending work, and reports whether work remains. Turn is
// safe to call when there is no work.
//
// Deprecated: It is exported only for LedgerKV's simulator. Test with package kv/kvtest.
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

// Met returns the UUID of the given peer's data directory, or the zero UUID if this node does not
// know it. The second result reports whether this node has an open connection to that peer, for
// example after [Node.StartInvite].
//
// Deprecated: Use [Node.Invite], which waits for the connection. Met is a step of the node's own
// admission of members, and programs need not call it.
func (n *Node) Met(id NodeID) (UUID, bool) {
	n.knownNodes.mu.Lock()
	defer n.knownNodes.mu.Unlock()
	x, ok := n.knownNodes.nodes[id]
	return x.directory, ok && (x.answered || id == n.ID())
}

// StartTransfer starts transferring the group's leadership to another voter. Unlike
// [Group.Transfer], it does not wait. Identify the voter by its [Node.ID], which can differ from
// its Options.ID. Use [Group.Role] to see whether leadership has moved.
//
// Deprecated: It is exported only for LedgerKV's simulator. Use [Group.Transfer].
func (g *Group) StartTransfer(to NodeID) error {
	g = g.current()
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

// Poll returns the outcome of the membership change. The second result, known, is false while the
// change is in progress. Do not call Poll again once it has returned the outcome. It never blocks.
//
// Deprecated: It is exported only for LedgerKV's simulator. Use [PendingChange.Wait].
func (p *PendingChange) Poll() (entry raft.ConfigurationEntry, known bool, err error) {
	if p.forwarded != nil {
		out, known, err := p.forwarded.Poll()
		entry, _ = out.Result.Data.(raft.ConfigurationEntry)
		return entry, known, err
	}
	select {
	case out := <-p.done:
		return cloneEntry(out.entry), true, out.err
	default:
		return raft.ConfigurationEntry{}, false, nil
	}
}

// JoinRound sends one round of join requests to Options.Seeds and to the members that this node
// knows. Joining takes several rounds. A test harness calls it periodically, instead of [Node.StartJoin].
// On a member, it asks only if the node has no leader, or an address has changed.
//
// Deprecated: It is exported only for LedgerKV's simulator. Use [Node.StartJoin].
func (n *Node) JoinRound() {
	if j := n.join.joiner; j != nil && (!j.begin() || j.round(context.Background())) {
		n.join.joiner = nil
	}
	if n.opts.Manual {
		n.locator.roundIfDue()
	}
}

// SubmitChangeAnywhere starts a change of the group's membership without waiting. Unlike
// [Group.SubmitChange], it works on any member. It sends the change to the currently known leader,
// and does not retry.
//
// Deprecated: It is exported only for LedgerKV's simulator. Use [Group.ChangeMembers].
func (g *Group) SubmitChangeAnywhere(changes []MemberChange, seen *raft.EntryID) (*PendingChange, error) {
	g = g.current()
	return g.submitChangeAnywhere(changeRequest{changes: changes, seen: cloneID(seen)}, 0)
}

// SubmitFormat starts raising the group's entry format. Unlike [Group.RaiseFormat], it works only
// on the leader, needs a nonzero format, and does not wait.
//
// Deprecated: It is exported only for LedgerKV's simulator. Use [Group.RaiseFormat].
func (g *Group) SubmitFormat(to uint32) (*Pending, error) {
	g = g.current()
	if err := g.usable(); err != nil {
		return nil, err
	}
	return g.r.submitFormat(to, nil), nil
}

// catalogWrites is the result of catalog.Submit. If the catalog refuses a write, the Data of its result is
// the error.
type catalogWrites struct{ n *Node }

type catalogSubmitter = catalog.Submitter[catalogWrites]

// CreateGroup starts the catalog write of [Node.CreateGroup].
func (w catalogWrites) CreateGroup(g NewGroup) (*Pending, error) {
	request := (w.n.boot + w.n.catalog.requests.Add(2)) | 1
	return w.n.catalog.submitCommand(w.n.catalog.createCommand(w.n.catalog.state(), g, request))
}

// DropGroup starts the catalog write of [Node.DropGroup].
func (w catalogWrites) DropGroup(name string) (*Pending, error) {
	return w.n.catalog.submitCommand(dropCommand(w.n.catalog.state(), name))
}

// ChangeMembers starts the catalog write of [Node.ChangeMembers]. It does not check the changes in any
// group. To add a node, invite it first.
func (w catalogWrites) ChangeMembers(changes []MemberChange) (*Pending, error) {
	return w.n.catalog.submitCommand(w.n.catalog.changeCommand(w.n.catalog.state(), changes))
}

// Replica returns the node's replica of the catalog, or nil.
func (w catalogWrites) Replica() *Group {
	if r := w.n.catalog.replica(); r != nil {
		return &Group{r}
	}
	return nil
}

// StartLeave starts [Node.Leave].
func (w catalogWrites) StartLeave() { w.n.catalog.startLeave() }

// Leaving returns nil once [Node.Leave] would return.
func (w catalogWrites) Leaving() error { return w.n.catalog.delaysStop() }

// ConfirmLeaving is like Leaving, but first asks the leaders whether they can do without this node. It blocks.
func (w catalogWrites) ConfirmLeaving(ctx context.Context) error {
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
