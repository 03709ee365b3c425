package node

import (
	"context"

	"github.com/ledgerkv/ledgerkv/internal/node/instance"
)

// Node is one instance of LedgerKV in a cluster. It hosts groups. It is safe for concurrent use.
type Node nodeHandle

// nodeHandle has no exported fields. Package bridge converts to it.
type nodeHandle = instance.Handle

func (n *Node) inner() *instance.Node { return (*nodeHandle)(n).Node() }

// Open opens a node's directory and peer port, and starts the node's event loops. Use OpenGroup to
// open the node's groups. An initial member (see Options.Peers) with a new directory takes part in
// no group until all other initial members have accepted it (docs/internals/format/directory.md, "Node
// file").
//
// Open fails without changing any data if the directory is in use, belongs to another node or
// cluster, or has a format that this version does not support. Without Options.TLS, it needs Options.Insecure
// for a peer port off loopback, and for a directory that has run with TLS.
func Open(opts Options) (*Node, error) {
	n, err := instance.Open(opts.inner())
	return (*Node)(n.Handle()), err
}

// Close stops the node and waits for all its goroutines. It flushes the logs and state machines,
// and unlocks the directory. Calls that are still waiting fail with ErrClosed. A waiting write that
// may still be committed fails with ErrUncertain. A concurrent call of [Node.OpenGroup] is
// interrupted and fails with ErrClosed. All diagnostic log messages have been written when Close
// returns, unless the handler of Options.Logger blocks.
//
// Further calls of Close wait for the first call and return the same result. Do not call Close from
// a callback in [Hooks].
func (n *Node) Close() error { return n.inner().Close() }

// OpenGroup opens this node's replica of a group, and creates the replica if necessary. OpenGroup
// blocks while the log is recovered and the state machine is opened. Every node must open the same
// groups with the same IDs, names and segment sizes. A group's ID, name and segment size cannot
// change later. A group that is added to a running cluster starts with the cluster's current members, once a
// majority of the voters has opened it; see [Group.Starting].
//
// These errors mean that nothing was changed: ErrGroupDropped, *GroupMismatchError, *MembersMismatchError,
// *ledger.IdentityError, *ledger.FormatError and *ledger.CorruptionError. OpenGroup treats the
// missing files of an existing replica as corruption. OpenGroup returns ErrClosed if the node is
// closed before or during the call. After ledger.ErrNoSpace or statemachine.ErrNoSpace, you can
// call OpenGroup again once the resource that the error names is available.
//
// If the replica is damaged and can be repaired from its peers, the error is a *RepairingError
// whose Err describes the damage. The node then repairs the replica in the background; see
// [Node.AwaitRepair].
func (n *Node) OpenGroup(opts GroupOptions) (*Group, error) {
	g, err := n.inner().OpenGroup(opts.inner())
	return (*Group)(g), err
}

// Group returns the open group with the given name, or nil.
func (n *Node) Group(name string) *Group { return (*Group)(n.inner().Group(name)) }

// Groups returns the open groups, sorted by ID.
func (n *Node) Groups() []*Group {
	var all []*Group
	for _, g := range n.inner().Groups() {
		all = append(all, (*Group)(g))
	}
	return all
}

// AwaitRepair blocks while this node is repairing the group's log, or while any other repair
// prevents the group from being opened. If ctx is done first, it returns
// ctx's error joined with the *RepairingError. It returns ErrClosed if the node is closed.
func (n *Node) AwaitRepair(ctx context.Context, group GroupID) error {
	return n.inner().AwaitRepair(ctx, group)
}

// ID returns the ID under which the node is a member of its groups. That ID is Options.ID, unless
// the node has rejoined the cluster with a new data directory. A rejoined node's ID has a suffix,
// as in "n2~5f0c91ab". The ID does not change once the node is a member of a running group.
func (n *Node) ID() NodeID { return n.inner().ID() }

// Addr returns the address on which the node listens for peers, or "" if it has no peer port.
func (n *Node) Addr() string { return n.inner().Addr() }

// Format returns the highest entry format that the node supports; see [Group.Format].
func (n *Node) Format() uint32 { return n.inner().Format() }

// Peers returns the state of this node's peers, sorted by ID. It does not block.
func (n *Node) Peers() []PeerState { return n.inner().Peers() }

// ClientOf returns the client address that a peer has announced (Options.Client). It returns "" if
// the peer has announced none, or has not connected since this process started. For this node, it returns ""
// unless Options.Client has a wildcard host, which it replaces with the host of the node's address as a member.
func (n *Node) ClientOf(peer NodeID) string { return n.inner().ClientOf(peer) }
