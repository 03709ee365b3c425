package node

import (
	"context"
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// Group is this node's replica of one Raft group. It is safe for concurrent use.
type Group struct{ r *replica }

// ID returns the number that identifies the group in its cluster (GroupOptions.ID).
func (g *Group) ID() GroupID { return g.r.opts.ID }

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
		return fmt.Errorf("%w: %d bytes, at most %d", ErrTooLarge, bytes, g.MaxBody())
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
	if f := g.r.failure.Load(); f != nil {
		return f
	}
	if g.r.node.stopping() {
		return g.unlessRetiring(ErrClosed)
	}
	if !g.r.node.identity.admitted() {
		return ErrNotAdmitted
	}
	return nil
}

// Serving returns nil unless the data of this replica's state machine is damaged or incomplete. In
// that case, it returns an error that wraps [ErrStateLost]. Call Serving before you read directly
// from the state machine (see [Group.Machine]). If the replica was closed while its node keeps
// running, Serving returns a *FailedError. Serving does not block.
func (g *Group) Serving() error {
	g = g.current()
	if g.retired() {
		return errStartingOver
	}
	if err := g.r.closedError(); err != nil {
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
func (g *Group) MismatchedPeers() (peers []NodeID) {
	g = g.current()
	g.r.mismatchedPeers.Range(func(id, _ any) bool {
		peers = append(peers, id.(NodeID))
		return true
	})
	return peers
}

// Self returns the Member that describes this node in the group's current membership (see
// [Group.Members]). The second result is false if this node is not listed there. Self does not
// block.
func (g *Group) Self() (Member, bool) {
	g = g.current()
	return g.r.configuration.Load().Configuration.Member(g.r.node.ID())
}

// Removed reports whether this node was told that it is no longer a member of the group. Removed
// does not block.
func (g *Group) Removed() bool { return g.current().r.status.removed.Load() }

// Fail stops the replica as if the state machine had failed to apply an entry. Call Fail if the
// state machine has become unreadable. Fail returns the resulting *FailedError, and does not block.
// If cause wraps statemachine.ErrDamaged and the node can repair the damage, the replica keeps
// running and Fail returns ErrStateLost.
func (g *Group) Fail(cause error) error {
	g = g.current()
	// A late read of an abandoned machine says nothing about the engine that replaces its own.
	lost := g.r.snapshots.lostState.Load()
	late := lost != nil && lost.abandoned && errors.Is(cause, statemachine.ErrDamaged)
	if late || g.r.repairEngine(cause) {
		return stateLost(cause)
	}
	g.r.fail(cause)
	return g.r.failure.Load()
}

// WaitApplied blocks until this replica has applied the entry at index, or ctx is done. It returns
// nil, ErrStateLost, ErrNotAdmitted, ErrClosed, a *FailedError, or ctx's error.
func (g *Group) WaitApplied(ctx context.Context, index Index) error {
	g = g.current()
	return g.awaitIndex(ctx, readWait{index: index})
}

// awaitIndex makes the caller wait as x describes.
func (g *Group) awaitIndex(ctx context.Context, x readWait) error {
	if err := errors.Join(g.usable(), g.Serving()); err != nil || g.Applied() >= x.index {
		return err
	}
	p := g.r.node.newPending(kindNoEntry, nil, 0)
	x.caller = p
	if !g.r.readWaiting.wait(x, &g.r.progress.applied) {
		p.recycle()
		return nil
	}
	_, err := p.Wait(ctx)
	if p.finished {
		p.recycle()
	} else {
		g.r.readWaiting.forget(p)
	}
	return g.unlessRetiring(err)
}

// Applied returns the index of the last log entry that this replica has applied.
func (g *Group) Applied() Index { return Index(g.current().r.progress.applied.load()) }

// Committed returns the index of the last log entry that this replica knows to be committed.
func (g *Group) Committed() Index { return Index(g.current().r.progress.commit.load()) }

// Synced returns the index of the last log entry that is durable on this replica. The index can
// decrease when an uncommitted entry is replaced.
func (g *Group) Synced() Index { return Index(g.current().r.progress.synced.Load()) }

// SnapshotBytes returns the size in bytes of this replica's latest usable snapshot, or 0 if it has
// none.
func (g *Group) SnapshotBytes() uint64 { return g.current().r.snapshots.newest().bytes }

// BytesSinceSnapshot returns the size of the applied log entries that follow this replica's latest usable snapshot. A
// state machine without durable state replays them when the node starts.
//
// BytesSinceSnapshot is exported for LedgerKV's own packages. Applications don't need it.
func (g *Group) BytesSinceSnapshot() uint64 {
	g = g.current()
	end := g.r.snapshots.newest().end
	return max(g.r.progress.appliedEnd.load(), end) - end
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
func (g *Group) Role() RoleState {
	g = g.current()
	s := g.r.roles.load()
	if g.retired() {
		return g.retiredRole()
	}
	return s
}

// AwaitRole waits for this replica's [RoleState] to change. Pass the Seq field of the last
// RoleState that you saw. AwaitRole blocks until the current Seq is greater, or ctx is done.
// AwaitRole returns the latest state, and may skip intermediate states.
//
// AwaitRole returns ErrClosed if the node is closed. If the replica has stopped because of a
// failure, AwaitRole first returns a nil error and a final state, whose Err field holds the
// failure. A call with the final state's Seq returns the failure as its error. Any error other than
// ctx's error means that this replica is not the leader.
func (g *Group) AwaitRole(ctx context.Context, after uint64) (RoleState, error) {
	for {
		g = g.current()
		s, err := g.r.roles.await(ctx, g.r.node.stop, after)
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
func (g *Group) Ledger() *ledger.Ledger { return g.current().r.ledger }

// Record returns the committed entry at the given index of this replica's log. Its errors include
// *ledger.CompactedError, ErrNotCommitted and *ledger.CorruptionError. It returns ErrNotReady while
// [Group.WaitTrims] would block.
func (g *Group) Record(index Index) (ledger.Record, error) {
	g = g.current()
	if err := g.r.closedError(); err != nil {
		return ledger.Record{}, err
	}
	// A snapshot that is being installed moves the log's base before the commit index.
	if last := max(g.Committed(), g.r.ledger.BaseID().Index); index > last || index == 0 {
		return ledger.Record{}, fmt.Errorf("%w: index %d, the last one is %d", ErrNotCommitted, index, last)
	}
	if err := g.checkTrimmed(index); err != nil {
		return ledger.Record{}, err
	}
	return g.r.ledger.Record(index)
}

// ask runs f on the owner and waits for its answer.
func (g *Group) ask(ctx context.Context, f func(*driver) error) error {
	if err := g.usable(); err != nil {
		return err
	}
	select {
	case err := <-g.r.askOwner(f):
		return err
	case <-g.r.node.stop:
		return ErrClosed
	case <-ctx.Done():
		return ctx.Err()
	}
}

// askOwner runs f on the owner. The channel receives f's result, or the replica's error if it stops
// first. Any goroutine.
func (r *replica) askOwner(f func(*driver) error) <-chan error {
	answer := make(chan error, 1)
	r.runOnOwner(func(d *driver) {
		if failure := d.r.failure.Load(); failure != nil {
			answer <- failure
			return
		}
		answer <- f(d)
	})
	return answer
}

// Transfer transfers leadership to another voter. It blocks until this replica sees a new leader or
// ctx is done. You can identify the voter by its [Node.ID] or by its Options.ID. The leader refuses
// writes in the meantime.
//
// Transfer returns a *NotLeaderError if this replica is not the leader. It returns
// ErrNotTransferred if the leader gives up the transfer, or if a node other than the target is
// elected. If the target cannot become the leader, the error says why.
func (g *Group) Transfer(ctx context.Context, to NodeID) error {
	g = g.current()
	before := g.Role()
	if m, member := g.r.configuration.Load().Configuration.Find(to); member {
		to = m.ID
	}
	if before.Role == raft.Leader && to == g.r.node.ID() {
		g.r.noteAppointment(before.Term)
		return nil
	}
	if err := g.ask(ctx, func(d *driver) error { return d.transferOnRequest(to) }); err != nil {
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
			return fmt.Errorf("%w: %s became leader instead of %s", ErrNotTransferred, s.Leader, to)
		}
		if s.Err != nil {
			return s.Err
		}
	}
}

// awaitTransfer is AwaitRole for a caller that waits for a transfer. No role changes if the core
// aborts the transfer, so it also polls the core.
func (g *Group) awaitTransfer(ctx context.Context, after uint64) (RoleState, error) {
	for {
		wait, cancel := context.WithTimeout(ctx, 10*g.r.node.opts.TickInterval)
		s, err := g.AwaitRole(wait, after)
		cancel()
		if err == nil || ctx.Err() != nil {
			return s, err
		}
		givenUp := false
		err = g.ask(ctx, func(d *driver) error {
			status := d.core.Status()
			givenUp = status.Role == raft.Leader && status.Transfer == raft.None
			return nil
		})
		if err != nil || (givenUp && g.Role().Seq == after) {
			return s, errors.Join(err, ErrNotTransferred)
		}
	}
}

// Shortage describes the resource that this replica lacks for writes, such as disk space, and what
// to do about the shortage. It returns "" if nothing is lacking. It does not block.
func (g *Group) Shortage() string {
	g = g.current()
	if lack := g.r.ledger.Shortage(); lack != nil {
		return fs.Shortage(lack)
	}
	if e := &g.r.node.engines; e.waiting.Load() {
		return "an engine of this node waits: " + *e.reason.Load()
	}
	return ""
}

// Status is a replica's state, for monitoring.
type Status struct {
	Group    GroupID
	Name     string
	Role     RoleState
	Commit   Index
	Applied  Index
	Synced   Index
	First    Index
	Last     Index
	Position Position
	Checksum uint32
	DiskFull bool
	// Format is the active entry format as of the last committed entry; see [Group.Format].
	Format uint32
	// StateLost is non-nil while the data of the replica's state machine is damaged or incomplete;
	// see [Group.Serving].
	StateLost error
	// RetainedFrom is the lowest log index that the state machine needs; see [Group.RetainedFrom].
	// FetchingTo is 0 unless the replica is fetching the log entries that its snapshot refers to.
	// During that fetch, FetchingTo is the index that the log must reach before the replica serves
	// reads again.
	RetainedFrom, FetchingTo Index
	// Damaged is the number of damaged locations that reads or background checks have found in the
	// replica's files. If several groups on this node share a file, damage in that file counts for
	// each of them.
	Damaged int
	Members raft.ConfigurationEntry
	// Peers describes the other members as the leader sees them. It is nil unless this replica is
	// the leader. Now is the node's monotonic time when the status was taken. Compare it with a
	// peer's Heard field to see how long that peer has been silent.
	Peers []raft.PeerStatus
	Now   raft.Monotonic
}

// Status returns the replica's role, log indexes and other state, for monitoring. It blocks until
// the goroutine that runs Raft for the group has answered, or ctx is done.
func (g *Group) Status(ctx context.Context) (Status, error) {
	g = g.current()
	r, s := g.r, Status{}
	var core raft.Status
	err := g.ask(ctx, func(d *driver) error {
		core = d.core.Status()
		return nil
	})
	if err == nil { // otherwise the owner may still write to core
		s.Members, s.Peers, s.Now = core.Configuration, core.Peers, r.node.opts.Clock.Monotonic()
	}
	s.Group, s.Name, s.Role = r.opts.ID, r.opts.Name, r.roles.load()
	s.Commit, s.Applied, s.Synced = g.Committed(), g.Applied(), Index(r.progress.synced.Load())
	s.DiskFull, s.Damaged = r.space.full.Load() || r.noSpace() || r.ledger.Shortage() != nil, r.damagedPlaces()
	s.StateLost, s.Format = g.Serving(), g.Format()
	s.RetainedFrom = g.RetainedFrom()
	if l := r.snapshots.lostState.Load(); l != nil && l.fetching {
		s.FetchingTo = l.minIndex
	}
	tip := r.ledger.Tip()
	s.First, s.Last, s.Position, s.Checksum = g.First(), tip.ID.Index, tip.End, tip.Checksum
	if f := r.failure.Load(); f != nil {
		return s, nil
	}
	return s, err
}
