package admission

import (
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/node/roster"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// Greet adds the node's current ID, cluster, timeline and process to its hello, and what it remembers of the peer.
func (gate *Gate) Greet(h *transport.Hello) {
	n := gate.node
	gate.mu.Lock()
	defer gate.mu.Unlock()
	h.Node = n.ID()
	h.Newcomer = h.Newcomer && !gate.Joined() // it may have been undecided
	h.Timeline = gate.node.Timeline()
	h.Blank = gate.isBlank()
	h.Adopted = h.Timeline != 0 && gate.stored.Joined
	h.Process = n.Boot
	h.PeerMark = n.Links.MarkOf(h.To)
	gate.greetCluster(h)
}

// Admit decides whether a node may connect. Its directory has to be the one that is known for its
// id: from an active configuration on this node, committed or not, from a pin, or from the first
// connection to this process. A member's directory is pinned durably.
//
// An unknown node of the same cluster may connect, too, as its configuration may be newer than any here.
func (gate *Gate) Admit(h transport.Hello, dialed bool) error {
	proven, err := gate.admitCluster(h, dialed)
	if err != nil {
		return err
	}
	return gate.admitNode(h, dialed, proven)
}

// admitNode is the part of Admit that follows admitCluster, from which proven comes.
func (gate *Gate) admitNode(h transport.Hello, dialed, proven bool) error {
	n := gate.node
	gate.mu.Lock()
	defer gate.mu.Unlock()
	if !proven { // Without the same cluster ID, only a guess tells a new member from a node of another cluster.
		if err := gate.checkStranger(h); err != nil {
			return err
		}
	}
	if err := gate.CheckDirectory(h, false); err != nil {
		return err
	}
	if err := gate.checkPeerFormat(h); err != nil {
		return err
	}
	if err := gate.checkProcess(h); err != nil {
		return err
	}
	if err := gate.pinMember(h); err != nil {
		return err
	}
	// The node is remembered only now, so that one which is refused leaves no trace.
	if err := gate.CheckDirectory(h, true); err != nil {
		return err
	}
	n.Runs.CheckHello(h)
	if !dialed {
		n.Roster.Accepted(h.Node, h.Class)
	}
	gate.above.Admitted() // Its address may have changed.
	n.Links.NoteAddress(h.Node, h.Address)
	if dialed && h.Class == transport.Control {
		n.Roster.LinkUp(h)
	}
	return nil
}

// pinMember durably records the directory of a member that has no pin. mu is held.
//
// A node that connected before it became a member keeps those connections without a pin. So it may
// also replace them while there is no space for one. Otherwise a leader could keep its quorum by
// heartbeats, and be unable to send entries to any successor.
func (gate *Gate) pinMember(h transport.Hello) error {
	n := gate.node
	if _, pinned := gate.stored.pinned(h.Node); pinned || !gate.node.IsMember(h.Node) {
		return nil
	}
	next := gate.stored.withPin(h.Node, model.UUID(h.Directory))
	err := next.Save(n.Opts.FS, n.Opts.Dir)
	if _, met := n.Roster.Directory(h.Node); met && fs.Shortage(err) != "" {
		return nil
	}
	n.NotePin(err)
	if err != nil {
		return fmt.Errorf("node %s could not record the directory of %s: %w", n.ID(), h.Node, err)
	}
	gate.stored = next
	return nil
}

// wipedAdvice ends the refusal of a node that is known by another directory.
const wipedAdvice = "start it with an empty directory and Rejoin (--rejoin), or choose a new id; " +
	`see "A node lost its disk" in docs/operations/recovery.md`

// CheckDirectory returns an error if a node's directory is not the one known for its id. If
// remember is set, it adds the node to the known ones.
//
// It reads the configurations and remembers the node under one lock. A Raft loop that activates a
// configuration publishes it first and then checks the known nodes itself.
// So if a node and a configuration contradict each other, one of the two checks detects it.
func (gate *Gate) CheckDirectory(h transport.Hello, remember bool) error {
	n := gate.node
	directory := model.UUID(h.Directory)
	return n.Roster.Meet(h, n.CurrentTick(), remember, func(known model.UUID, ok, full bool) error {
		if ok && known != directory {
			return fmt.Errorf("node %s is known to %s by the directory %s and now comes with %s: "+
				"its directory was wiped or replaced, or another node uses its name; "+
				wipedAdvice, h.Node, n.ID(), known, directory)
		}
		for _, r := range n.Replicas() {
			m, ok := r.Members().Configuration.Member(h.Node)
			if ok && m.Directory != [16]byte{} && model.UUID(m.Directory) != directory {
				return fmt.Errorf("node %s is a member of group %q with the directory %s and comes with %s to %s: "+
					"its directory was wiped or replaced, or another node uses its name; "+
					wipedAdvice, h.Node, r.Name(), model.UUID(m.Directory), directory, n.ID())
			}
		}
		if !ok && full {
			return fmt.Errorf("node %s has reached its limit of %d known nodes: restart it",
				n.ID(), roster.MaxKnownNodes)
		}
		return nil
	})
}

// checkPeerFormat refuses a member that does not support the active format of one of this node's
// groups, which means that it was restarted with an older version. Non-members may connect, as they
// may be members of other groups. Only committed formats count, as other entries may still be
// truncated.
func (gate *Gate) checkPeerFormat(h transport.Hello) error {
	n := gate.node
	if h.Format.Max < n.Opts.Format {
		gate.MetOlder.Store(true)
	}
	for _, r := range n.Replicas() {
		_, member := r.Members().Configuration.Member(h.Node)
		if f := r.CommittedFormat(); member && f > h.Format.Max {
			return fmt.Errorf("members of group %q must support the active entry format %d, "+
				"but %s supports only up to format %d: upgrade it",
				r.Name(), f, h.Node, h.Format.Max)
		}
	}
	return gate.above.CheckRelease(h)
}

// HintCaller takes the address of a query's sender as a hint. Any goroutine.
func (gate *Gate) HintCaller(h transport.Hello) {
	if gate.CheckDirectory(h, false) == nil {
		gate.node.Links.Hint(h.Node, h.Address)
	}
}

// Connected notes that a peer has accepted a connection, which ends its earlier refusals.
func (gate *Gate) Connected(peer raft.NodeID, c transport.Class) {
	n := gate.node
	n.Opts.Logger.Debug("connected", "peer", peer, "class", c)
	if h := n.Opts.Hooks.Connected; h != nil {
		h(peer)
	}
	n.Roster.Connected(peer)
	gate.clones.connected(peer)
}

// Refused notes why a handshake failed, and logs each new reason once, within a bound.
func (gate *Gate) Refused(peer raft.NodeID, reason string) {
	n := gate.node
	if tooRecent := gate.noteCloneRefusal(peer, reason); tooRecent {
		return
	}
	log := n.Roster.Refuse(peer, reason, n.Opts.Clock.Monotonic())
	if h := n.Opts.Hooks.Refused; h != nil {
		h(peer, reason)
	}
	if log {
		n.Opts.Logger.Warn("connection refused", "peer", peer, "reason", reason)
	}
}
