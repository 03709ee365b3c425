package node

import (
	"context"

	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// First returns the index at which this replica's log begins. Earlier entries have been trimmed,
// either by [Group.Trim] or automatically. First does not block.
func (g *Group) First() Index { return g.inner().First() }

// Committed returns the index of the last log entry that this replica knows to be committed.
func (g *Group) Committed() Index { return g.inner().Committed() }

// Synced returns the index of the last log entry that is durable on this replica. The index can
// decrease when an uncommitted entry is replaced.
func (g *Group) Synced() Index { return g.inner().Synced() }

// Applied returns the index of the last log entry that this replica has applied.
func (g *Group) Applied() Index { return g.inner().Applied() }

// WaitApplied blocks until this replica has applied the entry at index, or ctx is done. It returns
// nil, ErrStateLost, ErrNotAdmitted, ErrClosed, a *FailedError, or ctx's error.
func (g *Group) WaitApplied(ctx context.Context, index Index) error {
	return g.inner().WaitApplied(ctx, index)
}

// WaitReplayed returns nil once this replica's state machine is at least as up to date as it was
// before the node was last stopped. Before you read from [Group.Machine] without a read barrier
// ([Group.Read]), check that WaitReplayed and [Group.Serving] both return nil. WaitReplayed returns
// at once in a group without a state machine.
//
// On a new replica, WaitReplayed also waits for the entry that made the replica a member, even without
// a leader. If ctx ends first, the error matches both ErrNotReady and ctx's error. A declared group that
// has not begun is empty, so WaitReplayed returns as soon as a quorum of the cluster's catalog confirms that.
//
// The state of a [statemachine.Retainer] refers to old log entries. If some of those entries are
// already trimmed, WaitReplayed also waits until the state has advanced and no longer refers to
// them. Apart from that wait, WaitReplayed returns at once after an earlier call has succeeded in a
// group that had begun.
//
// WaitReplayed blocks while the log is being replayed. After a crash, the replica needs a leader to
// learn which entries are committed. If the replica needs a leader and knows none, WaitReplayed
// returns ErrNotReady, unless the replica is the group's only voter. WaitReplayed also returns
// ErrNotReady if no entry is applied for 2*Options.ElectionTimeout + GroupOptions.Lease.
//
// Other errors: ErrStateLost, ErrClosed, *FailedError, or ctx's error.
func (g *Group) WaitReplayed(ctx context.Context) error { return g.inner().WaitReplayed(ctx) }

// Read is a read barrier: after it succeeds, the caller's next read of this replica's data is
// linearizable. Read blocks until the replica has applied every entry that was committed when Read
// was called. Read returns the read index, a log index that is at or above the indexes of all those
// entries. Read works on leaders, followers and learners.
//
// Read costs one heartbeat round, in which a quorum confirms that the leader still leads.
// Concurrent reads share a round. On a replica that is not the leader, Read also costs a round trip
// to the leader, which replaces the round if the two are a quorum. A leader that is the group's only
// voter needs no confirmation from other nodes.
//
// Read returns a *NotLeaderError if no leader is known, if a change of leader interrupts the call,
// or if this node cannot store or apply the committed entries. Other errors are ErrBusy,
// ErrNotAdmitted, ErrStateLost, ErrClosed, *FailedError and ctx's error. With many concurrent
// reads, Read may notice that ctx is done up to 2 ms late.
func (g *Group) Read(ctx context.Context) (Index, error) { return g.inner().Read(ctx) }

// Barrier is a read barrier like [Group.Read], but it waits while no leader is known and retries
// when the leader changes. If ctx is done while Barrier waits for a leader, the error wraps ctx's
// error and either a *NotLeaderError or [ErrNotAdmitted].
func (g *Group) Barrier(ctx context.Context) (Index, error) { return g.inner().Barrier(ctx) }

// LeaseRead returns a read index (see [Group.Read]) without contacting other nodes, if this replica
// is the leader and holds a lease (GroupOptions.Lease). Once that index is applied
// ([Group.WaitApplied]), the replica can serve a linearizable read for any request that arrived
// before LeaseRead was called. LeaseRead returns false if this replica is not the leader, holds no
// valid lease, or is transferring its leadership. Use Read in those cases. LeaseRead does not
// block.
func (g *Group) LeaseRead() (Index, bool) { return g.inner().LeaseRead() }

// Record returns the committed entry at the given index of this replica's log. Its errors include
// *ledger.CompactedError, ErrNotCommitted and *ledger.CorruptionError. It returns ErrNotReady while
// [Group.WaitTrims] would block.
func (g *Group) Record(index Index) (ledger.Record, error) { return g.inner().Record(index) }

// ReadAt returns the bytes of the group's log in the range [pos, pos+length). Unlike
// [ledger.Ledger.ReadAt], it can fall back to other replicas. The requested byte range must lie
// within committed entries. If this replica's copy is damaged, ReadAt requests the bytes from the
// other members, one after the other. It waits 5 s for each answer, or up to a minute while the
// member's data is arriving, and gives up when ctx is done. If every member fails, ReadAt returns
// this replica's *ledger.CorruptionError, joined with the members' errors. The node also tries to
// repair the damage in the background.
func (g *Group) ReadAt(ctx context.Context, pos Position, length int) ([]byte, error) {
	return g.inner().ReadAt(ctx, pos, length)
}

// Ledger returns the replica's log, for reading. Entries with an index above [Group.Committed] may
// still be replaced.
func (g *Group) Ledger() *ledger.Ledger { return g.inner().Ledger() }

// Machine returns the group's state machine, or nil if the group is a log. Do not keep the result,
// because installing a snapshot replaces the machine.
func (g *Group) Machine() statemachine.Machine { return g.inner().Machine() }

// Serving returns nil unless the data of this replica's state machine is damaged or incomplete. In
// that case, it returns an error that wraps [ErrStateLost]. Call Serving before you read directly
// from the state machine (see [Group.Machine]). If the replica was closed while its node keeps
// running, Serving returns a *FailedError. Serving does not block.
func (g *Group) Serving() error { return g.inner().Serving() }
