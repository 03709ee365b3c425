package process

import (
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/cluster/identity"
	"github.com/ledgerkv/ledgerkv/raft"
)

// Self is what has been decided about this node. The layer above writes it, and the runtime reads it without a lock.
type Self struct {
	// name is Options.ID. ID is the node's ID as a member, which is fixed once a cluster has accepted the node.
	name raft.NodeID
	ID   atomic.Pointer[raft.NodeID]
	// current is the MemberState.
	current atomic.Uint32
	// Term is the timeline in the node file.
	Term atomic.Uint64
	// Superseded is why the node has stopped, or nil.
	Superseded atomic.Pointer[error]
	// File is the content of the cluster file, which is immutable.
	File atomic.Pointer[identity.File]
	// StartedEmpty: the directory had no cluster when this process began.
	StartedEmpty bool
	// Restarted: the directory had groups when this process began.
	Restarted bool
	// MetOlder is set once a node has connected whose highest entry format is below this one's.
	MetOlder atomic.Bool
	// StartedOver: the directory has data that was set aside.
	StartedOver bool
	// Automatic is set while the cluster chooses its voters, and Leaving once the node has begun to leave.
	Automatic, Leaving atomic.Bool
	// Archived is set on a node with a continuous archive, and AgeLimit is its time.Duration.
	Archived atomic.Bool
	AgeLimit atomic.Int64
}

// MemberState is how far a node has come in becoming a member of its cluster. A node opens in the state that
// admission.OpeningState returns. These are all transitions, with the functions of admission and joining that make
// them:
//
//	StateUndecided -> StateFounder   tryBootstrap
//	StateUndecided -> StateWillJoin  RecordJoining
//	StateWillJoin  -> StateJoiner    joiner.decide
//	StateJoiner    -> StateWillJoin  RecordJoining, only while the node is empty
//	StateFounder   -> StateWillJoin  RecordJoining, only while the node is empty
type MemberState uint32

const (
	// StateUndecided: the directory is new. The node takes part in no group until it knows whether it is an
	// initial member.
	StateUndecided MemberState = iota
	// StateFounder: every other initial member has recorded this directory. The node takes part in its groups.
	StateFounder
	// StateWillJoin: the node will join a running cluster. It takes part in no group yet, as its cores may still
	// have the members and the ID from its settings.
	StateWillJoin
	// StateJoiner: the node takes part in its groups, and learns their members from the cluster. It stays in
	// this state after the members have added it.
	StateJoiner
)

// State returns how far the node has come in becoming a member.
func (me *Self) State() MemberState { return MemberState(me.current.Load()) }

// SetState publishes a new state. See [MemberState] for the transitions.
func (me *Self) SetState(s MemberState) { me.current.Store(uint32(s)) }

// Admitted reports whether the node takes part in its groups.
func (me *Self) Admitted() bool {
	s := me.State()
	return s == StateFounder || s == StateJoiner
}

// Joined reports whether the directory was made to be added to a running cluster. The result is fixed once a
// cluster has accepted the node.
func (me *Self) Joined() bool {
	s := me.State()
	return s == StateWillJoin || s == StateJoiner
}

// ClusterFile returns the content of the cluster file, which must not be modified.
func (me *Self) ClusterFile() *identity.File { return me.File.Load() }

// HasCatalog reports whether the cluster file records that the cluster has a catalog.
func (me *Self) HasCatalog() bool { return me.ClusterFile().Catalog != nil }

// FormedCluster reports whether this process is one of those that have formed a new cluster, and not from a backup.
func (me *Self) FormedCluster() bool {
	f := me.ClusterFile()
	switch {
	case !me.StartedEmpty, me.Restarted, me.Term.Load() != 0, f.Timeline != 0:
		return false
	case me.State() == StateFounder:
		return true
	case f.Catalog == nil || !f.Catalog.Empty:
		return false
	}
	self, _ := f.Catalog.Members.Member(*me.ID.Load()) // Seeds form a cluster through its catalog.
	return self.Directory == f.Directory
}

// HasRejoined reports whether the node has an ID for a directory that replaces a lost one.
func (me *Self) HasRejoined() bool { return *me.ID.Load() != me.name }
