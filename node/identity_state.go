package node

import (
	"sync"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/raft"
)

// memberState is how far a node has come in becoming a member of its cluster. A node opens in the state that
// openingState returns. These are all transitions:
//
//	stateUndecided -> stateFounder  tryFounding
//	stateUndecided -> stateTurning  recordJoining
//	stateTurning   -> stateJoiner   joiner.decide
//	stateJoiner    -> stateTurning  recordJoining, only while the node is empty
//	stateFounder   -> stateTurning  recordJoining, only while the node is empty
type memberState uint32

const (
	// stateUndecided: the directory is new. The node takes part in no group until it knows whether it is an
	// initial member.
	stateUndecided memberState = iota
	// stateFounder: every other initial member has recorded this directory. The node takes part in its groups.
	stateFounder
	// stateTurning: the node will join a running cluster. It takes part in no group yet, as its cores may still
	// have the members and the ID from its settings.
	stateTurning
	// stateJoiner: the node takes part in its groups, and learns their members from the cluster. It stays in
	// this state after the members have added it.
	stateJoiner
)

// openingState returns the state in which a node with this node file opens. join is Options.Join.
func openingState(stored *Identity, join bool) memberState {
	switch {
	case stored.Joined: // A founder that has turned keeps Admitted, so this comes first.
		return stateJoiner
	case stored.Admitted:
		return stateFounder
	case join:
		return stateTurning // With Rejoin, the file says Joined only once the node knows its ID.
	default:
		return stateUndecided
	}
}

// nodeIdentity is who a running node is: its ID, its state, its cluster and its timeline. It writes the node file
// and the cluster file, and decides which peers may connect. Any goroutine may use it.
type nodeIdentity struct {
	node *Node

	// mu is held while either file is written, and while a decision depends on them. Only the methods of
	// this type take it.
	mu sync.Mutex
	// stored is the content of the node file. It is immutable, and replaced under mu.
	stored *Identity
	// recognisedBy are the peers that have accepted a connection from this node. tryFounding needs all
	// initial members.
	recognisedBy map[raft.NodeID]bool
	// processes has the process that each peer's connections belong to. See checkProcess.
	processes map[raft.NodeID]uint64
	// seedsAgree: in an undecided node's last probe, every seed has answered and none has objected to a
	// new cluster.
	seedsAgree bool

	// The fields from here on can be read without mu, and so without waiting for the disk.

	// current is the memberState.
	current atomic.Uint32
	// id is the node's ID as a member. It is fixed once a cluster has accepted the node. Options.ID is only
	// the name.
	id       atomic.Pointer[NodeID]
	home     clusterState
	timeline timelineState
	check    bootstrapCheck
}

// init begins with the node file that Open has read.
func (ni *nodeIdentity) init(n *Node, stored *Identity, state memberState) {
	ni.node = n
	ni.stored = stored
	ni.recognisedBy = map[raft.NodeID]bool{}
	ni.processes = map[raft.NodeID]uint64{}
	ni.id.Store(new(stored.MemberID()))
	ni.setState(state)
}

// nodeFile returns the content of the node file, which must not be modified.
func (ni *nodeIdentity) nodeFile() *Identity {
	ni.mu.Lock()
	defer ni.mu.Unlock()
	return ni.stored
}

func (ni *nodeIdentity) state() memberState { return memberState(ni.current.Load()) }

func (ni *nodeIdentity) setState(s memberState) { ni.current.Store(uint32(s)) }

// admitted reports whether the node takes part in its groups. See Open.
func (ni *nodeIdentity) admitted() bool {
	s := ni.state()
	return s == stateFounder || s == stateJoiner
}

// joined reports whether the directory was made to be added to a running cluster. The result is fixed once a
// cluster has accepted the node.
func (ni *nodeIdentity) joined() bool {
	s := ni.state()
	return s == stateTurning || s == stateJoiner
}
