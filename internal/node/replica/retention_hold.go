package replica

import (
	"math"
	"sync"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/raft"
)

// maxHeldBytes limits the log that a replica keeps only because of a hold.
const maxHeldBytes = 1 << 30

// LogHold delays the trimming of one replica's log, so that a slow reader, such as a backup, can
// still read old entries. Other replicas trim as usual, and a restart ends the hold.
//
// A hold can keep up to 1 GiB of extra log data, or half of the free disk space if that is less.
// Beyond that limit, or if the disk is full, the replica trims anyway. The leader also trims held
// entries when its disk usage exceeds GroupOptions.TrimAnyAgeFrom. Reading a removed entry fails
// with a *ledger.CompactedError. A LogHold is safe for concurrent use.
type LogHold struct {
	r *Replica
	// after is the last entry that may be removed, and limit the most bytes that the hold keeps.
	after, limit atomic.Uint64
}

// HoldLog asks this replica to keep the entries that follow the given index, until
// [LogHold.Release] is called on the result. It does not stop a trim that has already begun. It may
// block on the disk.
func (g *Group) HoldLog(after raft.Index) *LogHold {
	g = g.current()
	h := &LogHold{r: g.r}
	h.Move(after)
	g.r.holds.Store(h, nil)
	return h
}

// Move changes where the hold begins: from now on, the hold keeps the entries that follow the given
// index. It also recomputes the hold's size limit (see [LogHold]) from the current free disk space.
// It may block on the disk.
func (h *LogHold) Move(after raft.Index) { h.move(after, maxHeldBytes) }

func (h *LogHold) move(after raft.Index, limit uint64) {
	if space, err := h.r.Ledger.DiskSpace(); err == nil && space.Total > 0 {
		limit = min(limit, space.Free/2)
	}
	h.limit.Store(limit)
	h.after.Store(uint64(after))
}

// Release ends the hold, so that it no longer delays the trimming of the replica's log. Calling it
// more than once is harmless.
func (h *LogHold) Release() { h.r.holds.Delete(h) }

// logHolds has a replica's holds as its keys. Any goroutine.
type logHolds = sync.Map

// keepHeld lowers the first entry to keep to what the holds need. The trim is then tried again every
// few ticks, so a hold that moves or ends does not have to wake the Raft loop.
func (rt *retention) keepHeld(keep raft.Index) raft.Index {
	if rt.r.NoSpace() || rt.ledger.Shortage() != nil {
		return keep
	}
	base, held := rt.ledger.Base(), raft.Index(math.MaxUint64)
	for key := range rt.r.holds.Range {
		h := key.(*LogHold)
		first, bound := raft.Index(h.after.Load())+1, base.Position+raft.Position(h.limit.Load())
		// The size counts from the base, so it applies once the segments before the hold are gone.
		tooLarge := !rt.freesSegment(first) && rt.ledger.End() > bound && rt.ledger.IndexAt(bound) < keep
		if first > base.ID.Index && !tooLarge {
			held = min(held, first)
		}
	}
	if held = max(held, rt.forced); held >= keep {
		return keep
	}
	rt.delayed = true
	return held
}
