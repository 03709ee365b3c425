package admission

import (
	"sync"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/cluster/identity"
	"github.com/ledgerkv/ledgerkv/internal/node/process"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// OpeningState returns the state in which a node with this node file opens. join is Options.Join.
func OpeningState(stored *Identity, join bool) process.MemberState {
	switch {
	case stored.Joined: // A founder that has turned keeps Admitted, so this comes first.
		return process.StateJoiner
	case stored.Admitted:
		return process.StateFounder
	case join:
		return process.StateWillJoin // With Rejoin, the file says Joined only once the node knows its ID.
	default:
		return process.StateUndecided
	}
}

// Observer is what a Gate needs from the layers above it. No method may block.
type Observer interface {
	// Catalog returns the cluster catalog, or an empty one until this process has read it.
	Catalog() *catalog.State
	// CheckRelease refuses a node that can't read the catalog.
	CheckRelease(h transport.Hello) error
	// ClusterFileChanged follows each write of the cluster file.
	ClusterFileChanged()
	// Greeted follows the hello of a node of this cluster, and Admitted its acceptance.
	Greeted(h transport.Hello, countsAsMember bool)
	Admitted()
	// Fenced says that an earlier process has found an older cluster with the same seeds.
	Fenced(by identity.ID)
}

// Gate is who a running node is: its ID, its state, its cluster and its timeline. It writes the node file
// and the cluster file, and decides which peers may connect. Any goroutine may use it.
type Gate struct {
	node  *replica.Runtime
	above Observer
	// clones detects that the directory was copied.
	clones *cloneWatch
	// loading is set while a backup is written to the open replicas; see Options.Restore.
	loading atomic.Bool
	// abstaining is set while the archive forbids this node to vote.
	abstaining atomic.Bool

	// mu is held while either file is written, and while a decision depends on them. Only the methods of
	// this type take it.
	mu sync.Mutex
	// stored is the content of the node file. It is immutable, and replaced under mu.
	stored *Identity
	// recognisedBy are the peers that have accepted a connection from this node. tryBootstrap needs all
	// initial members.
	recognisedBy map[raft.NodeID]bool
	// processes has the process that each peer's connections belong to. See checkProcess.
	processes map[raft.NodeID]uint64
	// seedsAgree: in an undecided node's last probe, every seed has answered and none has objected to a
	// new cluster.
	seedsAgree bool

	// The fields from here on can be read without mu, and so without waiting for the disk.

	*process.Self
	// expected is Options.ClusterID. Load sets it.
	expected  identity.ID
	conflicts conflicts
	timeline  timelineState
	check     bootstrapCheck
}

// New returns the Gate of a node with the node file stored. The caller must call Load next.
func New(n *replica.Runtime, above Observer, stored *Identity, state process.MemberState) *Gate {
	gate := &Gate{node: n, above: above, clones: newCloneWatch()}
	gate.Self = &n.Self
	gate.check.node = n
	gate.check.gate = gate
	gate.stored = stored
	gate.recognisedBy = map[raft.NodeID]bool{}
	gate.processes = map[raft.NodeID]uint64{}
	gate.ID.Store(new(stored.MemberID()))
	gate.SetState(state)
	return gate
}

// Load reads the cluster file, and takes the timeline from the node file. It fails for a directory that must not serve.
func (gate *Gate) Load() error {
	if err := gate.loadCluster(); err != nil {
		return err
	}
	gate.loadTimeline(gate.NodeFile())
	return nil
}
