package replica

import (
	"context"
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// Group is this node's replica of one Raft group. It is safe for concurrent use.
type Group struct{ r *Replica }

// ID returns the number that identifies the group in its cluster (GroupOptions.ID).
func (g *Group) ID() raft.GroupID { return g.r.opts.ID }

// Name returns the name with which the group was opened (GroupOptions.Name).
func (g *Group) Name() string { return g.r.opts.Name }

// maxEntryBytes bounds an entry whatever the size of the segments: one has to fit a frame.
const maxEntryBytes = 16 << 20

// MaxBody returns the maximum size of an entry's body in this group, in bytes.
func (g *Group) MaxBody() int {
	return int(min(g.r.opts.SegmentSize/4, maxEntryBytes)) - raft.RecordHeaderSize
}

// checkSize returns an error if a body is too large.
func (g *Group) checkSize(bytes int) error {
	if bytes > g.MaxBody() {
		return fmt.Errorf("%w: %d bytes, at most %d", config.ErrTooLarge, bytes, g.MaxBody())
	}
	return nil
}

// mayPropose returns an error if this replica can't propose anything.
func (g *Group) mayPropose() error {
	if err := g.usable(); err != nil {
		return err
	}
	if s := g.r.roles.load(); s.Role != raft.Leader {
		g.r.wakeIfQuiet()
		return &raft.NotLeaderError{Leader: s.Leader}
	}
	return g.Serving()
}

// usable returns an error if the replica can't serve any request.
func (g *Group) usable() error {
	if g.retired() {
		return errStartingOver
	}
	if f := g.r.Failure.Load(); f != nil {
		return f
	}
	if g.r.Node.Stopping() {
		return g.unlessRetiring(config.ErrClosed)
	}
	if !g.r.Node.Self.Admitted() {
		return config.ErrNotAdmitted
	}
	return nil
}

// Serving returns an error that wraps [config.ErrStateLost] while the machine's data is damaged or incomplete.
func (g *Group) Serving() error {
	g = g.current()
	if g.retired() {
		return errStartingOver
	}
	if err := g.r.ClosedError(); err != nil {
		return err
	}
	if l := g.r.snapshots.lostState.Load(); l != nil {
		return l.err
	}
	return nil
}

// AppendError returns an error while this replica refuses the leader's entries as incompatible.
// Such entries either contradict the replica's log, or need an entry format (see [Group.Format])
// that this node does not support. AppendError does not block.
func (g *Group) AppendError() error {
	g = g.current()
	if refused := g.r.status.refusedBecause.Load(); refused != nil {
		return *refused
	}
	return nil
}

// MismatchedPeers returns the peers that are known to have opened a different group under this
// group's ID. Two groups differ if their names or segment sizes differ, or if only one of them has
// a state machine. This node ignores those peers' messages for this group. MismatchedPeers does not
// block.
func (g *Group) MismatchedPeers() (peers []raft.NodeID) {
	g = g.current()
	g.r.mismatchedPeers.Range(func(id, _ any) bool {
		peers = append(peers, id.(raft.NodeID))
		return true
	})
	return peers
}

// Self returns the Member that describes this node in the group's current membership (see
// [Group.Members]). The second result is false if this node is not listed there. Self does not
// block.
func (g *Group) Self() (raft.Member, bool) {
	g = g.current()
	return g.r.configuration.Load().Configuration.Member(g.r.Node.ID())
}

// Removed reports whether this node was told that it is no longer a member of the group. Removed
// does not block.
func (g *Group) Removed() bool { return g.current().r.status.removed.Load() }

// Fail stops the replica as if the state machine had failed to apply an entry.
func (g *Group) Fail(cause error) error {
	g = g.current()
	// A late read of an abandoned machine says nothing about the engine that replaces its own.
	lost := g.r.snapshots.lostState.Load()
	late := lost != nil && lost.abandoned && errors.Is(cause, statemachine.ErrDamaged)
	if late || g.r.repairEngine(cause) {
		return stateLost(cause)
	}
	g.r.fail(cause)
	return g.r.Failure.Load()
}

// WaitApplied blocks until this replica has applied the entry at index, or ctx is done. It returns
// nil, ErrStateLost, ErrNotAdmitted, ErrClosed, a *FailedError, or ctx's error.
func (g *Group) WaitApplied(ctx context.Context, index raft.Index) error {
	g = g.current()
	return g.awaitIndex(ctx, index, false)
}

// awaitIndex waits until an index is applied. Set servableElsewhere if any other replica could serve the caller.
func (g *Group) awaitIndex(ctx context.Context, index raft.Index, servableElsewhere bool) error {
	if err := errors.Join(g.usable(), g.Serving()); err != nil || g.Applied() >= index {
		return err
	}
	r := g.r
	return g.unlessRetiring(r.readWaiting.Await(ctx, r.Node.pendings, index, servableElsewhere, &r.progress.applied))
}

// Applied returns the index of the last log entry that this replica has applied.
func (g *Group) Applied() raft.Index { return raft.Index(g.current().r.progress.applied.Load()) }

// Committed returns the index of the last log entry that this replica knows to be committed.
func (g *Group) Committed() raft.Index { return raft.Index(g.current().r.progress.commit.Load()) }

// Synced returns the index of the last log entry that is durable on this replica. The index can
// decrease when an uncommitted entry is replaced.
func (g *Group) Synced() raft.Index { return raft.Index(g.current().r.progress.synced.Load()) }

// SnapshotBytes returns the size in bytes of this replica's latest usable snapshot, or 0 if it has
// none.
func (g *Group) SnapshotBytes() uint64 { return g.current().r.snapshots.newest().bytes }

// BytesSinceSnapshot returns the size of the applied log entries that follow this replica's latest usable snapshot. A
// state machine without durable state replays them when the node starts.
func (g *Group) BytesSinceSnapshot() uint64 {
	g = g.current()
	end := g.r.snapshots.newest().end
	return max(g.r.progress.appliedEnd.Load(), end) - end
}

// Machine returns the group's state machine, or nil if the group is a log. Do not keep the result,
// because installing a snapshot replaces the machine.
func (g *Group) Machine() statemachine.Machine {
	g = g.current()
	if m := g.r.snapshots.current.Load(); m != nil {
		return m.machine
	}
	return nil
}

// Role returns this replica's current Raft role and term, and the leader that it knows.
// [Group.AwaitRole] waits for the role to change.
func (g *Group) Role() model.RoleState {
	g = g.current()
	s := g.r.roles.load()
	if g.retired() {
		return g.retiredRole()
	}
	return s
}

// AwaitRole waits until the replica's role has a Seq above the given one.
func (g *Group) AwaitRole(ctx context.Context, after uint64) (model.RoleState, error) {
	for {
		g = g.current()
		s, err := g.r.roles.await(ctx, g.r.Node.Stop, after)
		if !g.retired() {
			return s, err
		}
		if s = g.retiredRole(); s.Seq > after {
			return s, nil
		}
		if g.awaitSuccessor(ctx) != nil {
			return s, ctx.Err()
		}
	}
}

// Ledger returns the replica's log, for reading. Entries with an index above [Group.Committed] may
// still be replaced.
func (g *Group) Ledger() *ledger.Ledger { return g.current().r.Ledger }

// Record returns the committed entry at an index of this replica's log.
func (g *Group) Record(index raft.Index) (ledger.Record, error) {
	g = g.current()
	if err := g.r.ClosedError(); err != nil {
		return ledger.Record{}, err
	}
	// A snapshot that is being installed moves the log's base before the commit index.
	if last := max(g.Committed(), g.r.Ledger.BaseID().Index); index > last || index == 0 {
		return ledger.Record{}, fmt.Errorf("%w: index %d, the last one is %d", config.ErrNotCommitted, index, last)
	}
	if err := g.checkTrimmed(index); err != nil {
		return ledger.Record{}, err
	}
	return g.r.Ledger.Record(index)
}

// Transfer transfers leadership to another voter. It blocks until this replica sees a new leader or ctx is done.
func (g *Group) Transfer(ctx context.Context, to raft.NodeID) error {
	g = g.current()
	before := g.Role()
	if m, member := g.r.configuration.Load().Configuration.Find(to); member {
		to = m.ID
	}
	if before.Role == raft.Leader && to == g.r.Node.ID() {
		g.r.noteAppointment(before.Term)
		return nil
	}
	if _, err := g.query(ctx, startTransfer{to}); err != nil {
		return err
	}
	for s := before; ; {
		next, err := g.awaitTransfer(ctx, s.Seq)
		if err != nil {
			return fmt.Errorf("node: %s has not taken over: %w", to, err)
		}
		if s = next; s.Role != raft.Leader && s.Leader == to {
			return nil
		}
		if s.Role != raft.Leader && s.Leader != raft.None {
			return fmt.Errorf("%w: %s became leader instead of %s", config.ErrNotTransferred, s.Leader, to)
		}
		if s.Err != nil {
			return s.Err
		}
	}
}

// awaitTransfer is AwaitRole for a caller that waits for a transfer. No role changes if the core
// aborts the transfer, so it also polls the core.
func (g *Group) awaitTransfer(ctx context.Context, after uint64) (model.RoleState, error) {
	for {
		wait, cancel := context.WithTimeout(ctx, 10*g.r.Node.Opts.TickInterval)
		s, err := g.AwaitRole(wait, after)
		cancel()
		if err == nil || ctx.Err() != nil {
			return s, err
		}
		status, err := g.query(ctx, coreStatus{})
		givenUp := status.Role == raft.Leader && status.Transfer == raft.None
		if err != nil || (givenUp && g.Role().Seq == after) {
			return s, errors.Join(err, config.ErrNotTransferred)
		}
	}
}

// Shortage describes the resource that this replica lacks for writes, such as disk space, and what
// to do about the shortage. It returns "" if nothing is lacking. It does not block.
func (g *Group) Shortage() string {
	g = g.current()
	if lack := g.r.Ledger.Shortage(); lack != nil {
		return fs.Shortage(lack)
	}
	if e := &g.r.Node.engines; e.waiting.Load() {
		return "an engine of this node waits: " + *e.reason.Load()
	}
	return ""
}

// Status is a replica's state. The public node.Status documents it, and is converted from it.
type Status struct {
	Group                    raft.GroupID
	Name                     string
	Role                     model.RoleState
	Commit                   raft.Index
	Applied                  raft.Index
	Synced                   raft.Index
	First                    raft.Index
	Last                     raft.Index
	Position                 raft.Position
	Checksum                 uint32
	DiskFull                 bool
	Format                   uint32
	StateLost                error
	RetainedFrom, FetchingTo raft.Index
	Damaged                  int
	Members                  raft.ConfigurationEntry
	Peers                    []raft.PeerStatus
	Now                      raft.Monotonic
}

// Status returns the replica's role, log indexes and other state, for monitoring. It blocks until
// the goroutine that runs Raft for the group has answered, or ctx is done.
func (g *Group) Status(ctx context.Context) (Status, error) {
	g = g.current()
	r, s := g.r, Status{}
	core, err := g.query(ctx, coreStatus{})
	if err == nil {
		s.Members, s.Peers, s.Now = core.Configuration, core.Peers, r.Node.Opts.Clock.Monotonic()
	}
	s.Group, s.Name, s.Role = r.opts.ID, r.opts.Name, r.roles.load()
	s.Commit, s.Applied, s.Synced = g.Committed(), g.Applied(), raft.Index(r.progress.synced.Load())
	s.DiskFull, s.Damaged = r.space.full.Load() || r.NoSpace() || r.Ledger.Shortage() != nil, r.damagedPlaces()
	s.StateLost, s.Format = g.Serving(), g.Format()
	s.RetainedFrom = g.RetainedFrom()
	if l := r.snapshots.lostState.Load(); l != nil && l.fetching {
		s.FetchingTo = l.minIndex
	}
	tip := r.Ledger.Tip()
	s.First, s.Last, s.Position, s.Checksum = g.First(), tip.ID.Index, tip.End, tip.Checksum
	if f := r.Failure.Load(); f != nil {
		return s, nil
	}
	return s, err
}
