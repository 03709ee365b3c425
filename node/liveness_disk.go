package node

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/raft"
)

// diskWatch detects a hung disk: a flush, of any group, that does not return. A core detects that
// itself when it waits for its own flush. diskWatch is for the node's other groups, which would
// keep leading and get stuck at their first write. It counts ticks, so that a process that was
// paused doesn't blame the disk.
type diskWatch struct {
	// seen identifies the syncer's flush at the last tick, and ticks is how long it has been
	// running. Ticker.
	seen  uint64
	ticks int
	// stalled is set if that flush has not returned for raft.DefaultStallTimeout. Ticker to owners.
	stalled atomic.Bool
}

// tick checks the syncer, and reports whether a stall has begun or ended. A new flush counts from
// the first of the ticks that have passed, so a stall is never detected late. Ticker.
func (d *diskWatch) tick(n *Node, passed int) (changed bool) {
	now := n.syncer.flushes.load()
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
	stalled := time.Duration(d.ticks)*n.opts.TickInterval >= raft.DefaultStallTimeout
	was := d.stalled.Swap(stalled)
	leads := func(r *replica) bool { return r.roles.load().Role == raft.Leader }
	switch {
	case stalled && !was && !slices.ContainsFunc(n.replicas(), leads):
		// Copying a large replica can keep a disk this busy. If it lasts, the replicas report that they lag.
		n.opts.Logger.Info("a disk flush is slow", "for", time.Duration(d.ticks)*n.opts.TickInterval)
	case stalled && !was:
		n.opts.Logger.Error("a disk flush hangs; this node transfers the leadership of its groups",
			"for", time.Duration(d.ticks)*n.opts.TickInterval)
	case was && !stalled:
		n.opts.Logger.Info("the disk responds again")
	}
	return stalled != was
}

// watchDisk tells the cores whether the disk stalls. Owner.
func (o *owner) watchDisk() {
	if stalled := o.node.disk.stalled.Load(); stalled != o.stalled {
		o.stalled = stalled
		for _, r := range o.node.ownedBy(o) {
			r.driver.reportDisk()
			if stalled && r.driver.leading && r.status.quiet.Load() {
				r.driver.core.Wake()
				o.work.add(r)
			}
		}
	}
}
