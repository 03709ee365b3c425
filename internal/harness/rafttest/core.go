package rafttest

import (
	"time"

	"github.com/ledgerkv/ledgerkv/raft"
)

// Core is the Raft implementation that a replica runs: a *raft.Core, or an adapter for another
// implementation (interop/etcd/raft). Each method behaves like the raft.Core method of the same
// name. A Core is used by only one goroutine.
type Core interface {
	// Tick advances the clock.
	Tick(now raft.Monotonic)
	// Step processes a message from a peer. It returns an error if the message is invalid.
	Step(m raft.Message, entries []raft.Entry) error
	// Propose appends entries to the leader's log.
	Propose(batch []raft.Entry) error
	// ChangeMembers asks the leader to change the membership.
	ChangeMembers(changes []raft.MemberChange, seen *raft.EntryID) (raft.EntryID, error)
	// ReadIndex asks a leader for an index at which a read may be served. ForwardRead is like
	// ReadIndex, but also works on followers and learners.
	ReadIndex(id raft.ReadID) error
	ForwardRead(id raft.ReadID) error
	// LeaseRead returns an index at which a read may be served now, if the leader's lease allows such
	// a read.
	LeaseRead(now raft.Monotonic) (raft.Index, bool)
	// Transfer starts transferring leadership to a voter.
	Transfer(to raft.NodeID) error
	// Resign gives up leadership.
	Resign(reason string) error
	// Wake reactivates a group that has stopped its heartbeats because it is idle.
	Wake()
	// DiskStalled tells the core whether the disk is too slow for this replica to lead.
	DiskStalled(stalled bool)
	// Unreadable tells the core that the next entry for a peer cannot be read. haveSnapshot is true
	// if a snapshot can be sent instead.
	Unreadable(to raft.NodeID, haveSnapshot bool)
	// Unreachable tells the core that the connection to a peer broke.
	Unreachable(id raft.NodeID)
	// SnapshotSent tells the core whether a snapshot has reached a peer.
	SnapshotSent(to raft.NodeID, id raft.EntryID, ok bool)
	// Installed tells the core whether the snapshot in raft.Output.Install was installed.
	Installed(b raft.Base, ok bool)
	// Compacted tells the core that the entries up to and including b.ID have been removed.
	Compacted(b raft.Base)
	// Synced tells the core that the output numbered seq and all earlier outputs are durable.
	Synced(seq uint64)
	// Applied tells the core that the entries up to i have been applied.
	Applied(i raft.Index)
	// HasOutput reports whether Output would return anything new.
	HasOutput() bool
	// Output returns the work that has accumulated since the last call.
	Output() raft.Output
	// Status returns the core's current state.
	Status() raft.Status
}

// tick is the interval between two Ticks.
const tick = 10 * time.Millisecond

// start creates a Core from the contents of a disk; see Schedule.Start.
type start func(cfg raft.Config, at raft.Restart, entries []raft.Entry) (Core, error)

// startOurs creates a *raft.Core, which needs no entries.
func startOurs(cfg raft.Config, at raft.Restart, _ []raft.Entry) (Core, error) {
	core, err := raft.New(cfg, at)
	if err != nil {
		return nil, err // avoid a non-nil Core that holds a nil *raft.Core
	}
	return core, nil
}

// Schedule holds the settings of one randomized simulation.
type Schedule struct {
	// Seed determines all random choices.
	Seed uint64
	// Steps is the number of random actions to perform before the simulation heals all faults and
	// checks that the replicas agree.
	Steps int
	// Static restricts the simulation to basic Raft. There are then no membership changes, read
	// leases, full disks, log compactions or snapshots. Idle groups keep sending heartbeats.
	Static bool
	// Start creates a replica's core from the replica's durable state and log entries. The core
	// must not modify the entries. Start is called again for each restart after a crash. By
	// default, raft.New creates the core.
	Start func(cfg raft.Config, at raft.Restart, entries []raft.Entry) (Core, error)
	// Observe, if not nil, is called with each output of a replica's core, after the output has
	// passed the invariant checks. The argument committed lists the entries in the replica's log
	// that are newly committed as of this output.
	Observe func(id raft.NodeID, o *raft.Output, committed []raft.EntryID)
}
