package replica

import (
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

var errDiskHangs = fmt.Errorf("%w: a disk flush hangs; use another node, and check this one's disk", ErrBehind)

// releaseDiskWaiters ends the writes that other replicas have committed, but that a hung disk keeps this one from
// applying. They get as much time as those of a lost leader, and a local caller with a deadline waits on. Ticker.
func (w *lagWatch) releaseDiskWaiters() {
	r, n := w.r, w.r.Node
	if !n.syncer.Disk.Hung.Load() || n.syncer.Disk.Waited() < max(lagTimeout, outcomeTimeouts*n.Opts.ElectionTimeout) {
		return
	}
	// The applier completes the writes up to this index without another flush.
	stored := raft.Index(w.progress.applyLimit.Load())
	r.readWaiting.AbandonWritesAbove(stored, errDiskHangs)

	// The proposals above the commit index wait for a quorum, and leaderLosses ends those.
	commit := raft.Index(w.progress.commit.Load())
	needsFlush := func(x request.Waiter) bool { return x.At.Index > stored && x.At.Index <= commit }
	if r.opts.Factory == nil {
		// A plain log has no result to wait for, and a caller on another node reads the entry from that node's disk.
		remote := func(x request.Waiter) bool { return needsFlush(x) && x.Pending.RemoteCaller != nil }
		for _, x := range r.waiting.Take(remote, nil) {
			x.Pending.Complete(r.outcome(x, errDiskHangs))
		}
	}
	blocked := func(x request.Waiter) bool { return needsFlush(x) && !x.Pending.OutwaitsLeader() }
	for _, x := range r.waiting.Take(blocked, nil) {
		// Even an append to a plain log must not succeed, because a read on this node would not find it.
		x.Pending.Complete(model.Proposed{}, config.Uncertain(errDiskHangs))
	}
}

// watchCommit tells the DiskWatch how long the group has waited for a commit during a flush. If only this
// node's disk is slow, the others commit without it. Ticker.
func (w *lagWatch) watchCommit(committed uint64, elapsed time.Duration) {
	d := &w.r.Node.syncer.Disk
	waits := d.Flushing() && committed == w.committed && w.r.roles.load().Leader != raft.None &&
		uint64(w.r.Ledger.Last().Index) > committed
	if !waits {
		w.committed, w.commitWait = committed, 0
		return
	}
	w.commitWait += elapsed
	d.NoteCommitWait(w.commitWait)
}

// watchDisk tells the cores whether the disk stalls. Raft loop.
func (o *raftLoop) watchDisk() {
	stalled, hung := o.node.syncer.Disk.Stalled.Load(), o.node.syncer.Disk.Hung.Load()
	if stalled == o.stalled && hung == o.hung {
		return
	}
	o.stalled, o.hung = stalled, hung
	for _, r := range o.node.drivenBy(o) {
		r.driver.reportDisk()
		if hung && r.driver.leading && r.status.quiet.Load() {
			r.driver.core.Wake()
			o.work.Add(r)
		}
	}
}
