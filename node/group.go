package node

import (
	"context"
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/fs"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// Group is a group's replica on this node, as its users see it. All methods may be called from any
// goroutine.
type Group struct{ r *replica }

// ID and Name are the group's.
func (g *Group) ID() GroupID  { return g.r.opts.ID }
func (g *Group) Name() string { return g.r.opts.Name }

// maxEntryBytes bounds an entry whatever the size of the segments: one has to fit a frame.
const maxEntryBytes = 16 << 20

// MaxBody is the largest body that an entry of this group takes, in bytes.
func (g *Group) MaxBody() int {
	return int(min(g.r.opts.SegmentSize/4, maxEntryBytes)) - raft.RecordHeaderSize
}

// checkSize says whether a body is too large.
func (g *Group) checkSize(bytes int) error {
	if bytes > g.MaxBody() {
		return fmt.Errorf("%w: %d bytes, at most %d", ErrTooLarge, bytes, g.MaxBody())
	}
	return nil
}

// mayPropose says why this replica can't propose anything.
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

// usable says why nothing can be asked of the replica.
func (g *Group) usable() error {
	if f := g.r.failure.Load(); f != nil {
		return f
	}
	if g.r.node.stopping() {
		return ErrClosed
	}
	if !g.r.node.admitted.Load() {
		return ErrNotAdmitted
	}
	return nil
}

// Serving returns nil while this replica's machine can be read, and otherwise an error that wraps
// ErrStateLost. Reads that go directly to Machine have to check it. It does not block.
func (g *Group) Serving() error {
	if l := g.r.snapshots.lostState.Load(); l != nil {
		return fmt.Errorf("%w: %w", ErrStateLost, l.cause)
	}
	return nil
}

// AppendError says why this replica refused the leader's last entries: they are of a newer format,
// or differ from this log. It is nil when they were taken. It does not block.
func (g *Group) AppendError() error {
	if refused := g.r.status.refusedBecause.Load(); refused != nil {
		return *refused
	}
	return nil
}

// MismatchedPeers are those that have opened another group under this one's id, with another name,
// kind or segment size, as the nodes' configurations differ. Their messages in this group are
// ignored. It does not block.
func (g *Group) MismatchedPeers() (peers []NodeID) {
	g.r.mismatchedPeers.Range(func(id, _ any) bool {
		peers = append(peers, id.(NodeID))
		return true
	})
	return peers
}

// Removed reports whether the leader has said that this node is no member any more. It does not
// block.
func (g *Group) Removed() bool { return g.r.status.removed.Load() }

// Fail stops the replica, for a caller who finds that its machine can't be read any more. An entry
// that can't be applied stops it in the same way. Fail returns the *FailedError that says so, and
// does not block.
func (g *Group) Fail(cause error) error {
	g.r.fail(cause)
	return g.r.failure.Load()
}

// WaitApplied blocks until this replica has applied an index, or ctx is done. Errors: ErrStateLost,
// ErrNotAdmitted, ErrClosed, *FailedError, or ctx's.
func (g *Group) WaitApplied(ctx context.Context, index Index) error {
	if err := errors.Join(g.usable(), g.Serving()); err != nil || g.Applied() >= index {
		return err
	}
	p := g.r.node.newPending(0, nil, 0)
	if !g.r.readWaiting.wait(readWait{index: index, caller: p}, &g.r.progress.applied) {
		p.recycle()
		return nil
	}
	_, err := p.Wait(ctx)
	if p.finished {
		p.recycle()
	} else {
		g.r.readWaiting.forget(p)
	}
	return err
}

// Applied is the index up to which this replica has applied; Committed the one up to which it knows
// entries to be committed.
func (g *Group) Applied() Index   { return Index(g.r.progress.applied.load()) }
func (g *Group) Committed() Index { return Index(g.r.progress.commit.load()) }

// Synced is the last entry that is durable on this replica. It may go back where an uncommitted
// entry is replaced.
func (g *Group) Synced() Index { return Index(g.r.progress.synced.Load()) }

// SnapshotBytes is the size in bytes of the newest snapshot from which this replica can start
// again; 0 without one.
func (g *Group) SnapshotBytes() uint64 { return g.r.snapshots.newest().bytes }

// Machine is the group's state machine, nil in a log-only group. Call it for each use, as the
// machine is replaced when a snapshot is installed.
func (g *Group) Machine() statemachine.Machine {
	if m := g.r.snapshots.current.Load(); m != nil {
		return m.machine
	}
	return nil
}

// Role is what this replica is at the moment. AwaitRole waits for a change of it.
func (g *Group) Role() RoleState { return g.r.roles.load() }

// AwaitRole blocks until the role state's Seq is above after, or ctx is done, or, with ErrClosed,
// the node is closed. When the replica has stopped it returns that state once, and fails with its
// Err from then on. After any error but ctx's this replica no longer leads. A caller that passes
// the last Seq it saw always gets the latest state; it may miss states in between.
func (g *Group) AwaitRole(ctx context.Context, after uint64) (RoleState, error) {
	return g.r.roles.await(ctx, g.r.node.stop, after)
}

// Ledger is the replica's log, for readers. Entries above Committed may still disappear.
func (g *Group) Ledger() *ledger.Ledger { return g.r.ledger }

// Record reads a committed entry. Errors: *ledger.CompactedError, ErrNotCommitted,
// *ledger.CorruptionError.
func (g *Group) Record(index Index) (ledger.Record, error) {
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

// askOwner has the owner run f and gives its answer, or why the replica has stopped before. Any
// goroutine.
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

// Transfer hands leadership to another voter and blocks until this replica sees a new leader, or
// ctx is done. Proposals are refused meanwhile. Errors: *NotLeaderError, or why that node can't
// take over.
func (g *Group) Transfer(ctx context.Context, to NodeID) error {
	before := g.Role()
	if before.Role == raft.Leader && to == g.r.node.opts.ID {
		return nil
	}
	if err := g.ask(ctx, func(d *driver) error { return d.core.Transfer(to) }); err != nil {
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

// awaitTransfer is AwaitRole for a caller who waits for a transfer. If the core gives the transfer
// up, no role changes; so it asks the core from time to time.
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
		if err != nil || givenUp && g.Role().Seq == after {
			return s, errors.Join(err, ErrNotTransferred)
		}
	}
}

// Shortage names what keeps this replica from taking writes for now, and what to do about it; empty
// while nothing does. It never blocks. Any goroutine.
func (g *Group) Shortage() string {
	if lack := g.r.ledger.Shortage(); lack != nil {
		return fs.Shortage(lack)
	}
	if e := &g.r.node.engines; e.waiting.Load() {
		return "an engine of this node waits: " + *e.reason.Load()
	}
	return ""
}

// Status is a replica's state, for people and programs that look at a cluster.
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
	// Format is the entry format in force after the last entry that is committed.
	Format uint32
	// StateLost is why the machine has no state until a snapshot comes, nil while it has; see
	// ErrStateLost.
	StateLost error
	// Damaged is how many damaged places the scrubber and other reads have found in the files on which
	// the replica depends. Files that replicas share count for each of them.
	Damaged int
	Members raft.ConfigurationEntry
	// Peers is nil unless the replica leads. Now is when it was read, by the clock of
	// PeerStatus.Heard.
	Peers []raft.PeerStatus
	Now   raft.Monotonic
}

// Status gives the replica's state. It blocks for the owner's next turn.
func (g *Group) Status(ctx context.Context) (Status, error) {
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
	tip := r.ledger.Tip()
	s.First, s.Last, s.Position, s.Checksum = g.First(), tip.ID.Index, tip.End, tip.Checksum
	if f := r.failure.Load(); f != nil {
		return s, nil
	}
	return s, err
}
