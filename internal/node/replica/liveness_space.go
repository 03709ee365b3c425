package replica

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/loop"
	"github.com/ledgerkv/ledgerkv/internal/node/process"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// A full disk, step by step:
//
//  1. The Raft loop refuses data that does not fit in the log. If a write still runs out of space, the
//     syncer keeps it.
//  2. The provisioner retries every RetryTicks. Once it has prepared space, the syncer retries the
//     write that it has kept.
//  3. If space is lacking for a spaceTimeout, the provisioner sets lacking, and the Raft loop tells
//     the core (reportDisk). Leadership goes to a node that has space (raft.Core.DiskFull).
//  4. Callers that this replica can't answer without space are redirected to the new leader, or
//     told that the outcome is unknown (releaseStuckWaiters).
//  5. The leader tells the replica where the leader's log begins, and the replica removes the
//     entries before that (trimToLeaderBase).
//
// An engine that waits for space holds up its appliers, and counts for every group of the node. The
// cores are told that the disk stalls: their logs can still take and acknowledge what another
// leader sends.

// errOthersFull means that this node has space, but no majority does.
var errOthersFull = fmt.Errorf("%w: %w", config.ErrDiskFull, raft.ErrNoSpace)

// errWaitsForSpace is the cause of ErrUncertain for a write that waits for space on this node.
var errWaitsForSpace = errors.New("this node has no space for it, and another one leads")

// spaceTimeout is how long space has to be lacking before the core is told. Writing a snapshot uses
// space temporarily, on all nodes at the same time; meanwhile the log uses the space that was
// prepared.
const spaceTimeout = time.Second

// spaceState is the state of a replica's disk space that the loops share.
type spaceState struct {
	// full is set if the last attempt to write or to prepare space ran out of space or of another
	// resource. The ledger logs which one. Any loop.
	full atomic.Bool
	// writeBlocked: a write waits for space. Syncer to provisioner.
	writeBlocked atomic.Bool
	// lacking is set once space has been lacking for a while. Written by the provisioner; any
	// goroutine may read it.
	lacking atomic.Bool
	// refusesAppends is set if there is no space for the leader's entries. Written by the Raft loop;
	// any goroutine may read it.
	refusesAppends atomic.Bool
	// useWanted: the Raft loop wants to know how full the disk is. Raft loop to provisioner.
	useWanted atomic.Bool
	relief    relief
}

// spaceWatch distinguishes a lasting lack of space from a brief one. It is not safe for concurrent use.
type spaceWatch struct {
	since raft.Monotonic
	lacks bool
}

// observe takes the latest result, and reports whether space has been lacking for spaceTimeout.
func (s *spaceWatch) observe(now raft.Monotonic, lacks bool) bool {
	if lacks && !s.lacks {
		s.since = now
	}
	s.lacks = lacks
	return lacks && now.Sub(s.since) >= spaceTimeout
}

// engineWatch detects engines that wait for space.
type engineWatch struct {
	shortage spaceWatch // ticker
	// waiting is set if an engine has long been waiting for space, and reason says why. Written by
	// the ticker; any goroutine may read it.
	waiting atomic.Bool
	reason  atomic.Pointer[string]
}

// engineWait returns what the first engine that waits is waiting for, or nil. Any goroutine.
func engineWait(n *Runtime) error {
	for _, r := range n.Replicas() {
		if f, ok := r.opts.Factory.(statemachine.Waiter); ok {
			if wait := f.Waits(); wait != nil {
				return wait
			}
		}
	}
	return nil
}

// observe polls the factories of all machines. Ticker.
func (w *engineWatch) observe(n *Runtime) {
	wait := engineWait(n)
	if wait != nil {
		lack := cmp.Or(fs.Shortage(wait), wait.Error())
		w.reason.Store(&lack)
	}
	long := w.shortage.observe(n.Opts.Clock.Monotonic(), wait != nil)
	was := w.waiting.Swap(long)
	if !was && !long {
		return
	}
	if !was {
		n.events.Changed() // It may have dropped groups to delete.
	}
	for _, r := range n.Replicas() {
		r.tell(fitnessChanged{})
	}
}

// pinWatch detects that there is no space to record a new member's directory. The node refuses that
// member meanwhile, so it should not lead, even if its logs still have prepared space.
type pinWatch struct {
	// until is when the last failure is forgotten, in case the member has stopped dialing; nil if the
	// last attempt did not lack space. Any goroutine.
	until    atomic.Pointer[raft.Monotonic]
	shortage spaceWatch // ticker
	// blocked is set if a member has been refused for a spaceTimeout. Written by the ticker; any
	// goroutine may read it.
	blocked atomic.Bool
}

// pinFailureLasts is how long a failure counts. It exceeds the delay before a peer dials again.
const pinFailureLasts = 10 * time.Second

// note records the result of pinning a directory. Any goroutine.
func (w *pinWatch) note(n *Runtime, err error) {
	if fs.Shortage(err) == "" {
		w.until.Store(nil)
		return
	}
	w.until.Store(new(n.Opts.Clock.Monotonic().Add(pinFailureLasts)))
}

// observe tells the replicas of a change. Ticker.
func (w *pinWatch) observe(n *Runtime) {
	now, until := n.Opts.Clock.Monotonic(), w.until.Load()
	if blocked := w.shortage.observe(now, until != nil && now < *until); w.blocked.Swap(blocked) != blocked {
		for _, r := range n.Replicas() {
			r.tell(fitnessChanged{})
		}
	}
}

// NoSpace reports whether the replica has been unable to take writes for a while, as there is no
// space. Any goroutine.
func (r *Replica) NoSpace() bool { return r.space.lacking.Load() || r.Node.engines.waiting.Load() }

// releaseStuckWaiters ends the waits that this replica can't complete without space, once another
// replica leads. Space may be lacking for hours, and the leader can answer reads now. It is called
// every few ticks while space is lacking, and does nothing while the replica makes progress.
func (d *driver) releaseStuckWaiters() {
	leader, limit := d.r.roles.load().Leader, d.progress.applyLimit.Load()
	stuck := d.r.space.lacking.Load() && (d.r.space.writeBlocked.Load() || d.r.space.refusesAppends.Load())
	if d.r.Node.engines.waiting.Load() {
		stuck, limit = true, d.progress.applied.Load()
	}
	if !stuck || leader == raft.None || leader == d.r.Node.ID() {
		d.stuckAt = 0
		return
	}
	before := d.stuckAt
	if d.stuckAt = limit + 1; before != d.stuckAt {
		return
	}
	for _, w := range d.r.waiting.TakeAbove(raft.Index(limit)) {
		w.Pending.Complete(d.r.outcome(w, errWaitsForSpace))
	}
	d.r.readWaiting.Abandon(raft.Index(limit), &raft.NotLeaderError{Leader: leader})
}

// outcome returns the known outcome of a write that is not applied here because of reason. The log is truncated
// before a commit index is published, so its terms up to that index are final. Raft loop, ticker.
func (r *Replica) outcome(w request.Waiter, reason error) (model.Proposed, error) {
	commit := raft.Index(r.progress.commit.Load())
	term, err := r.Ledger.TermAt(min(w.At.Index, commit))
	committed := err == nil && w.At.Index <= commit && term == w.At.Term
	switch {
	case committed && r.opts.Factory == nil: // without a machine there is no result to wait for
		return w.Proposed(), nil
	case err == nil && !committed && (w.At.Index <= commit || term > w.At.Term):
		return model.Proposed{}, r.replacedError(&w) // another entry took its place
	}
	return model.Proposed{}, config.Uncertain(reason)
}

// missesEntriesForSpace reports whether a lasting lack of space keeps the leader's entries from
// being stored: the replica refuses them, or they are queued after a write that waits. A leader
// whose write waits misses nothing yet, and hands over if another node has space. Any goroutine.
func (r *Replica) missesEntriesForSpace() bool {
	blocked := r.space.writeBlocked.Load() && r.roles.load().Role != raft.Leader
	return r.NoSpace() && (r.space.refusesAppends.Load() || blocked)
}

// NoSpace reports a lack of disk space. The first result, full, is true if this replica has had no
// space for writes for about a second, or if a storage engine on this node is waiting for space.
// The second result, behind, is true if the lack of space keeps the replica from storing its
// leader's entries. While behind is true, linearizable reads on this replica stall. To detect a
// replica that is behind for other reasons as well, use [Group.KeepingUp].
func (g *Group) NoSpace() (full, behind bool) {
	g = g.current()
	return g.r.NoSpace(), g.r.missesEntriesForSpace()
}

// reportDisk tells the core whether another node should lead instead: this replica's disk stalls or
// is full, its state machine can't apply entries, it can't make a peer's snapshot, or its node has to
// refuse a member or declines to lead.
func (d *driver) reportDisk() {
	d.core.DiskStalled(d.shouldNotLead())
	d.core.DiskFull(d.r.space.lacking.Load())
	d.releaseStuckWaiters()
}

func (d *driver) shouldNotLead() bool {
	stalled := d.r.raftLoop.hung || (d.r.raftLoop.stalled && !d.leading)
	cannotApply := d.r.snapshots.lostState.Load() != nil || d.r.Node.engines.waiting.Load() ||
		d.r.lag.stall.stuck.Load()
	refusesMember := d.r.Node.pins.blocked.Load()
	declines := d.r.proposals.Draining.Load() || d.r.Node.declines.Load()
	return stalled || cannotApply || refusesMember || declines || d.r.snapshots.yields.Load()
}

// noSpaceError returns the error for a write that is refused for lack of space or another resource.
func (r *Replica) noSpaceError() error {
	if lack := r.Ledger.Shortage(); lack != nil {
		return &shortageError{fs.Shortage(lack)}
	}
	return config.ErrDiskFull
}

// shortageError is an ErrDiskFull that names the exhausted resource, which need not be disk space.
type shortageError struct{ cause string }

// Error names the cause and what to do.
func (e *shortageError) Error() string {
	return "node: " + e.cause + "; nothing was written, try again"
}

// Unwrap makes it an ErrDiskFull.
func (e *shortageError) Unwrap() error { return config.ErrDiskFull }

// NotePin records the result of writing a member's directory to the node file. Any goroutine.
func (n *Runtime) NotePin(err error) { n.pins.note(n, err) }

// IsFull reports whether an engine or a log waits for disk space.
func (n *Runtime) IsFull() bool {
	if n.engines.waiting.Load() && fs.IsFull(engineWait(n)) {
		return true
	}
	return slices.ContainsFunc(n.Replicas(), func(r *Replica) bool {
		return r.space.lacking.Load() && fs.IsFull(r.Ledger.Shortage())
	})
}

// waitsForSpace exempts the loops that call a state machine from the watchdog while an engine waits
// for space on a full disk, as a restart would free none.
func (n *Runtime) waitsForSpace(t *loop.Task) bool {
	return t.Timeout > process.PromptStep && n.engines.waiting.Load()
}
