package admission

import (
	"cmp"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/cluster/codec"
	"github.com/ledgerkv/ledgerkv/internal/cluster/identity"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// This file is the part of a handshake that keeps other clusters out (docs/internals/adr/0015).

const joinAdvice = "to add a node to a cluster, start it with an empty directory and Join (--join)"

// greetCluster adds the cluster's identity to a hello. mu is held.
func (gate *Gate) greetCluster(h *transport.Hello) {
	n := gate.node
	g := identity.Greeting{Lineage: gate.ClusterFile().Lineage, Invites: n.Roster.IsInvited(h.To)}
	g.Expects, g.Member = gate.recordedDirectory(h.To)
	if !gate.Admitted() && !gate.Joined() {
		g.Founders = identity.Of(n.Opts.Members(), 0)
	}
	h.Identity = string(codec.Encode(g.Code))
	h.Adopted = h.Adopted || g.Rehearsal // A rehearsal's timeline must stop no node.
}

// GreetingOf returns what a hello says about its sender's cluster.
func (gate *Gate) GreetingOf(h transport.Hello) (g identity.Greeting, err error) {
	err = codec.Decode([]byte(h.Identity), g.Code)
	if err != nil || len(g.Ancestors) > identity.MaxAncestors {
		return g, fmt.Errorf("the identity of node %s can't be read", h.Node)
	}
	return g, nil
}

// admitCluster refuses a node of another cluster. It binds this node if the peer may ask for that.
// proven reports whether both nodes have the same cluster ID.
func (gate *Gate) admitCluster(h transport.Hello, dialed bool) (proven bool, err error) {
	theirs, err := gate.GreetingOf(h)
	if err != nil {
		return false, err
	}
	if err := gate.Superseded.Load(); err != nil {
		return false, gate.withHello(theirs, *err)
	}
	gate.mu.Lock()
	err = gate.checkCluster(h, theirs)
	empty := gate.isEmpty()
	gate.mu.Unlock()
	if err != nil {
		return false, gate.refuseCluster(h, theirs, dialed, empty, err)
	}
	if err := gate.admitTimeline(h, dialed); err != nil {
		return false, err
	}
	if !theirs.ID.IsZero() {
		gate.SettleTimeline()
		gate.above.Greeted(h, theirs.Member)
	}
	gate.conflicts.forget(h.Node)
	return !theirs.ID.IsZero(), gate.refuseIfOutgrown(h, theirs)
}

// checkCluster compares the clusters of two nodes. mu is held.
func (gate *Gate) checkCluster(h transport.Hello, theirs identity.Greeting) error {
	n := gate.node
	mine := gate.ClusterFile().ID
	switch {
	case gate.loading.Load():
		return fmt.Errorf("node %s is restoring its cluster from a backup", n.ID())
	case n.Opts.Restore != nil && mine.IsZero() && !theirs.Founders.IsZero():
		return fmt.Errorf("node %s is set to restore an empty cluster from a backup, and %s is not", n.ID(), h.Node)
	case !mine.IsZero() && mine == theirs.ID:
		return nil
	case !mine.IsZero() && !theirs.ID.IsZero():
		err := fmt.Errorf("%w: node %s is in cluster %s, and %s in %s",
			config.ErrOtherCluster, h.Node, theirs.ID, n.ID(), mine)
		if n.Roster.IsInvited(h.Node) {
			return fmt.Errorf("%w; node %s is a cluster of its own, or part of one; %s", err, h.Node, joinAdvice)
		}
		return err
	case !mine.IsZero():
		return gate.checkUnboundPeer(h, theirs)
	case !theirs.ID.IsZero():
		return gate.acceptCluster(h, theirs)
	case gate.isBlank() && !gate.expected.IsZero():
		return fmt.Errorf("%w: node %s expects cluster %s, and %s has no ID",
			config.ErrOtherCluster, n.ID(), gate.expected, h.Node)
	case gate.Admitted() || gate.Joined() || theirs.Founders.IsZero():
		return nil
	case theirs.Founders != identity.Of(n.Opts.Members(), 0):
		return fmt.Errorf("nodes %s and %s have different lists of initial members (Peers); %s has %q",
			h.Node, n.ID(), n.ID(), n.Opts.Members().Voters())
	}
	return gate.BootstrapVeto() // Otherwise the other founders would go ahead without this one.
}

// acceptCluster binds this node to a peer's cluster, if that cluster has recorded this directory or invites
// an empty one. mu is held.
func (gate *Gate) acceptCluster(h transport.Hello, theirs identity.Greeting) error {
	n := gate.node
	recorded := theirs.Expects == n.Directory()
	blank := gate.isBlank()
	// Data may enter only the cluster that it comes from, which an invitation does not prove.
	belongs := recorded && h.Timeline == gate.node.Timeline()
	mayEnter := blank && (recorded || theirs.Invites)
	switch {
	case !recorded && theirs.Expects != [16]byte{}:
		return fmt.Errorf("node %s is known to %s by the directory %s and now comes with %s: "+
			"its directory was wiped or replaced, or another node uses its name; "+
			wipedAdvice, n.ID(), h.Node, model.UUID(theirs.Expects), n.Directory())
	case h.To != n.ID() && h.To != raft.None:
		return fmt.Errorf("node %s has not taken the ID %s", n.ID(), h.To)
	case !recorded && !gate.Admitted() && !gate.Joined() && theirs.Founders == identity.Of(n.Opts.Members(), 0):
		return gate.BootstrapVeto() // The peer has its ID from a third founder, and meets this one only now.
	case !belongs && !mayEnter:
		return fmt.Errorf("%w: node %s does not belong to the cluster of %s; %s",
			config.ErrOtherCluster, n.ID(), h.Node, joinAdvice)
	}
	err := gate.bind(theirs.Lineage, h.Timeline)
	if err == nil {
		gate.conflicts.clear()
	}
	switch {
	case blank && err == nil:
		gate.disconnectOthers(config.ErrOtherCluster)
	case !blank && fs.Shortage(err) != "": // A member with a full disk keeps its place, and binds later.
		return nil
	}
	return err
}

// checkUnboundPeer refuses a peer without a cluster ID, unless its directory is recorded here, or it is
// invited and empty. mu is held.
func (gate *Gate) checkUnboundPeer(h transport.Hello, theirs identity.Greeting) error {
	n := gate.node
	directory, _ := gate.recordedDirectory(h.Node)
	bootstrapping := !gate.Admitted() && gate.node.IsInitialMember(h.Node)
	switch {
	case directory == h.Directory || theirs.Expects == n.Directory():
		return nil // One of the two has recorded the other's directory, so they have run together.
	case bootstrapping:
		return nil // The initial members take the cluster's ID at different times.
	case h.Blank && n.Roster.IsInvited(h.Node):
		return nil // It brings no data of another cluster.
	}
	if met, _ := n.Roster.Directory(h.Node); met == h.Directory {
		return nil
	}
	return cmp.Or(gate.CheckDirectory(h, false), gate.checkStranger(h),
		fmt.Errorf("%w: node %s is not a member of the cluster of %s; %s",
			config.ErrOtherCluster, h.Node, n.ID(), joinAdvice))
}

// checkStranger guesses whether an unknown node without a cluster ID belongs to another cluster. It does if
// it was started to begin a new one, or if this node is a cluster of its own. mu is held.
func (gate *Gate) checkStranger(h transport.Hello) error {
	n := gate.node
	_, pinned := gate.stored.pinned(h.Node)
	switch {
	case gate.node.IsMember(h.Node):
		return nil
	case h.Newcomer && !gate.Joined():
		return fmt.Errorf("node %s is not a member of this cluster as %s knows it, "+
			"but was started as an initial member: "+
			"to add it to a running cluster, start it with Join (--join)", h.Node, n.ID())
	case pinned || n.Roster.IsInvited(h.Node) || !gate.isAlone():
		return nil
	case len(n.DataReplicas()) < len(gate.stored.Groups):
		return fmt.Errorf("node %s is opening its groups, and can't tell yet whether %s is a member of one",
			n.ID(), h.Node)
	}
	return fmt.Errorf("node %s is a cluster of its own, which does not know %s; %s", n.ID(), h.Node, joinAdvice)
}

// recordedDirectory returns the directory that a pin or a configuration has for an ID, or zero. member
// reports whether that ID shares a group with this node. mu is held.
func (gate *Gate) recordedDirectory(id raft.NodeID) (directory [16]byte, member bool) {
	n := gate.node
	directory, _ = gate.stored.pinned(id)
	for _, r := range n.Replicas() {
		if m, ok := r.Members().Configuration.Member(id); ok {
			directory = cmp.Or(directory, m.Directory)
			member = member || r.IsMember()
		}
	}
	for _, m := range n.MembersInRepair() {
		if m.ID == id {
			directory = cmp.Or(directory, m.Directory)
		}
	}
	return directory, member
}
