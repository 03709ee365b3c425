package node

import (
	"fmt"
	"slices"
	"sync/atomic"
	"time"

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

var errDiskHangs = fmt.Errorf("%w: a disk flush hangs; use another node, and check this one's disk", ErrBehind)

// diskWatch detects a hung disk: a flush, of any group, that does not return. A core detects that
// itself when it waits for its own flush. diskWatch is for the node's other groups, which would
// keep leading and get stuck at their first write. It counts ticks, so that a process that was
// paused doesn't blame the disk.
type diskWatch struct {
	// seen identifies the syncer's flush at the last tick, and ticks is how long it has been
	// running. Ticker.
	seen  uint64
	ticks int
	// quorumWait is the longest that a group has waited for a commit during that flush. Ticker.
	quorumWait time.Duration
	// stalled is set if that flush has not returned for raft.DefaultStallTimeout, and the node then declines to
	// lead. hung is set if it also takes far longer than this disk's recent flushes and than the other nodes'
	// commits. Only then would another node do better with the groups that this one leads. Ticker to owners.
	stalled, hung atomic.Bool

	// recent are the durations of the latest flushes of entries or votes. Syncer.
	recent [4]time.Duration
	// longest is the longest of them, up to slowestFlush. slowUntil is the tick up to which the disk is reported
	// as slow. Syncer to any goroutine.
	longest   atomic.Int64
	slowUntil atomic.Uint64
}

// noteFlush records how long a flush took. Syncer.
func (d *diskWatch) noteFlush(n *Node, took time.Duration) {
	copy(d.recent[1:], d.recent[:])
	d.recent[0] = took
	sorted := d.recent
	slices.Sort(sorted[:])
	longest := sorted[len(sorted)-1]
	d.longest.Store(int64(min(longest, slowestFlush)))
	switch {
	case sorted[1] >= raft.DefaultStallTimeout: // All but one were slow.
		d.slowUntil.Store(n.ticks.Load() + uint64(slowDiskLasts/n.opts.TickInterval))
	case longest < raft.DefaultStallTimeout:
		d.slowUntil.Store(0)
	}
}

// flushTime returns how long a flush is expected to take at most. Any goroutine.
func (d *diskWatch) flushTime() time.Duration { return time.Duration(d.longest.Load()) }

// allowance returns the time to add to a timeout that has to outlast a write. Any goroutine.
func (d *diskWatch) allowance() time.Duration { return hungFlushes * d.flushTime() }

// DiskSlow reports whether most of the node's recent flushes took [raft.DefaultStallTimeout] or longer.
//
// DiskSlow is exported for LedgerKV's own packages. Applications don't need it.
func (n *Node) DiskSlow() bool { return n.ticks.Load() < n.disk.slowUntil.Load() }

// tick checks the syncer, and reports whether a stall has begun or ended. A new flush counts from
// the first of the ticks that have passed, so a stall is never detected late. Ticker.
func (d *diskWatch) tick(n *Node, passed int) (changed bool) {
	now := n.syncer.flushes.load()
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
		n.ticker.wakeAtNextTick()
	}
	waited := d.waited(n)
	stalled := waited >= raft.DefaultStallTimeout
	// A commit can take two flushes.
	hung := stalled && waited >= hungFlushes*max(d.flushTime(), min(d.quorumWait/2, slowestFlush))
	wasStalled := d.stalled.Swap(stalled)
	wasHung := d.hung.Swap(hung)
	leads := func(r *replica) bool { return r.roles.load().Role == raft.Leader }
	switch {
	case hung && !wasHung && !slices.ContainsFunc(n.replicas(), leads):
		// Copying a large replica can keep a disk this busy. If it lasts, the replicas report that they lag.
		n.opts.Logger.Info("a disk flush is slow", "for", waited)
	case hung && !wasHung:
		n.opts.Logger.Error("a disk flush hangs; this node transfers the leadership of its groups", "for", waited)
	case wasHung && !stalled:
		n.opts.Logger.Info("the disk responds again")
	}
	return stalled != wasStalled || hung != wasHung
}

// waited returns how long the current flush has been running. Ticker.
func (d *diskWatch) waited(n *Node) time.Duration {
	return time.Duration(d.ticks) * n.opts.TickInterval
}

// releaseDiskWaiters ends the writes that other replicas have committed, but that a hung disk keeps this one from
// applying. They get as much time as those of a lost leader, and a local caller with a deadline waits on. Ticker.
func (w *lagWatch) releaseDiskWaiters() {
	r, n := w.r, w.r.node
	if !n.disk.hung.Load() || n.disk.waited(n) < max(lagTimeout, outcomeTimeouts*n.opts.ElectionTimeout) {
		return
	}
	// The applier completes the writes up to this index without another flush.
	stored := raft.Index(w.progress.applyLimit.load())
	forwarded := func(x readWait) bool { return x.answer != nil && x.index > stored && !x.caller.outwaitsLeader() }
	endWaits(r.readWaiting.take(forwarded), errDiskHangs)

	// The proposals above the commit index wait for a quorum, and leaderLosses ends those.
	commit := raft.Index(w.progress.commit.load())
	needsFlush := func(x waiter) bool { return x.at.Index > stored && x.at.Index <= commit }
	if r.opts.Factory == nil {
		// A plain log has no result to wait for, and a caller on another node reads the entry from that node's disk.
		remote := func(x waiter) bool { return needsFlush(x) && x.pending.remoteCaller != nil }
		for _, x := range r.waiting.take(remote, nil) {
			x.pending.complete(r.outcome(x, errDiskHangs))
		}
	}
	blocked := func(x waiter) bool { return needsFlush(x) && !x.pending.outwaitsLeader() }
	for _, x := range r.waiting.take(blocked, nil) {
		// Even an append to a plain log must not succeed, because a read on this node would not find it.
		x.pending.complete(Proposed{}, uncertain(errDiskHangs))
	}
}

// watchCommit tells the diskWatch how long the group has waited for a commit during a flush. If only this
// node's disk is slow, the others commit without it. Ticker.
func (w *lagWatch) watchCommit(committed uint64, elapsed time.Duration) {
	d := &w.r.node.disk
	waits := d.ticks > 0 && committed == w.committed && w.r.roles.load().Leader != raft.None &&
		uint64(w.r.ledger.Last().Index) > committed
	if !waits {
		w.committed, w.commitWait = committed, 0
		return
	}
	w.commitWait += elapsed
	d.quorumWait = max(d.quorumWait, w.commitWait)
}

// watchDisk tells the cores whether the disk stalls. Owner.
func (o *owner) watchDisk() {
	stalled, hung := o.node.disk.stalled.Load(), o.node.disk.hung.Load()
	if stalled == o.stalled && hung == o.hung {
		return
	}
	o.stalled, o.hung = stalled, hung
	for _, r := range o.node.ownedBy(o) {
		r.driver.reportDisk()
		if hung && r.driver.leading && r.status.quiet.Load() {
			r.driver.core.Wake()
			o.work.add(r)
		}
	}
}
