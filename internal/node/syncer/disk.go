package syncer

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/node/process"
	"github.com/ledgerkv/ledgerkv/raft"
)

const (
	// slowestFlush is the longest flush that the node's timers allow for.
	slowestFlush = 2 * time.Second
	// hungFlushes is how many flushes a write may wait for on a working disk, behind a trim or a checkpoint.
	hungFlushes = 8
	// slowDiskLasts is how long a disk that flushes nothing more is still reported as slow.
	slowDiskLasts = time.Minute
)

// DiskWatch detects a hung disk: a flush, of any group, that does not return. A core detects that
// itself when it waits for its own flush. DiskWatch is for the node's other groups, which would
// keep leading and get stuck at their first write. It counts ticks, so that a process that was
// paused doesn't blame the disk.
type DiskWatch struct {
	node *process.Process
	// flushes is the counter of the syncer.
	flushes *atomic.Uint64

	// seen identifies the syncer's flush at the last tick, and ticks is how long it has been
	// running. Ticker.
	seen  uint64
	ticks int
	// quorumWait is the longest that a group has waited for a commit during that flush. Ticker.
	quorumWait time.Duration
	// Stalled is set if that flush has not returned for raft.DefaultStallTimeout, and the node then declines to
	// lead. Hung is set if it also takes far longer than this disk's recent flushes and than the other nodes'
	// commits. Only then would another node do better with the groups that this one leads. Ticker to Raft loops.
	Stalled, Hung atomic.Bool

	// recent are the durations of the latest flushes of entries or votes. Syncer.
	recent [4]time.Duration
	// longest is the longest of them, up to slowestFlush. slowUntil is the tick up to which the disk is reported
	// as slow. Syncer to any goroutine.
	longest   atomic.Int64
	slowUntil atomic.Uint64
}

// noteFlush records how long a flush took. Syncer.
func (d *DiskWatch) noteFlush(took time.Duration) {
	copy(d.recent[1:], d.recent[:])
	d.recent[0] = took
	sorted := d.recent
	slices.Sort(sorted[:])
	longest := sorted[len(sorted)-1]
	d.longest.Store(int64(min(longest, slowestFlush)))
	switch {
	case sorted[1] >= raft.DefaultStallTimeout: // All but one were slow.
		d.slowUntil.Store(d.node.CurrentTick() + uint64(slowDiskLasts/d.node.Opts.TickInterval))
	case longest < raft.DefaultStallTimeout:
		d.slowUntil.Store(0)
	}
}

// FlushTime returns how long a flush is expected to take at most. Any goroutine.
func (d *DiskWatch) FlushTime() time.Duration { return time.Duration(d.longest.Load()) }

// Allowance returns the time to add to a timeout that has to outlast a write. Any goroutine.
func (d *DiskWatch) Allowance() time.Duration { return hungFlushes * d.FlushTime() }

// Tick checks the syncer, and reports whether a stall has begun or ended. A new flush counts from
// the first of the ticks that have passed, so a stall is never detected late. leads reports whether the node leads
// any group. Ticker.
func (d *DiskWatch) Tick(passed int, leads func() bool) (changed bool) {
	now := d.flushes.Load()
	if now != d.seen {
		d.quorumWait = 0
	}
	switch {
	case now%2 == 0: // flushes is even while none is under way
		d.seen, d.ticks = now, 0
	case now != d.seen:
		d.seen, d.ticks = now, passed-1
	default:
		d.ticks += passed
	}
	if now%2 != 0 {
		d.node.WantTick()
	}
	waited := d.Waited()
	stalled := waited >= raft.DefaultStallTimeout
	// A commit can take two flushes.
	hung := stalled && waited >= hungFlushes*max(d.FlushTime(), min(d.quorumWait/2, slowestFlush))
	wasStalled := d.Stalled.Swap(stalled)
	wasHung := d.Hung.Swap(hung)
	switch {
	case hung && !wasHung && !leads():
		// Copying a large replica can keep a disk this busy. If it lasts, the replicas report that they lag.
		d.node.Opts.Logger.Info("a disk flush is slow", "for", waited)
	case hung && !wasHung:
		d.node.Opts.Logger.Error("a disk flush hangs; this node transfers the leadership of its groups", "for", waited)
	case wasHung && !stalled:
		d.node.Opts.Logger.Info("the disk responds again")
	}
	return stalled != wasStalled || hung != wasHung
}

// Waited returns how long the current flush has been running. Ticker.
func (d *DiskWatch) Waited() time.Duration {
	return time.Duration(d.ticks) * d.node.Opts.TickInterval
}

// IsSlow reports whether most of the recent flushes took raft.DefaultStallTimeout or longer. Any goroutine.
func (d *DiskWatch) IsSlow() bool { return d.node.CurrentTick() < d.slowUntil.Load() }

// Flushing reports whether a flush has been running for a tick or longer. Ticker.
func (d *DiskWatch) Flushing() bool { return d.ticks > 0 }

// NoteCommitWait records how long a group has waited for a commit during the running flush. Ticker.
func (d *DiskWatch) NoteCommitWait(wait time.Duration) { d.quorumWait = max(d.quorumWait, wait) }
