package replica

import (
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/raft"
)

// A log that has stopped for lack of space never becomes due for a snapshot, and so could not be trimmed.
// When it takes a releasing entry (statemachine.Releaser), the replica therefore frees what it can:
//
//  1. It makes a snapshot that includes the entry, in the ledger's headroom.
//  2. It removes the older snapshots, unless KeepImages is set.
//  3. A leader moves what little holds back the floor, and trims up to the snapshot, unless KeepBytes or
//     KeepFor is set.

// reliefLasts is how long that goes on if the replica itself has space. Its peers may have none.
const reliefLasts = time.Minute

// relief describes the last releasing entry that was appended during a lack of space. Written by the
// Raft loop; any goroutine may read it.
type relief struct {
	index atomic.Uint64
	// until is a raft.Monotonic.
	until atomic.Int64
	// trimNeeds is the entry that a snapshot has to include for the leader's trims to be carried out. A
	// follower may have missed the releasing entry, or still have had space then.
	trimNeeds atomic.Uint64
}

// beginRelief notes such an entry. Raft loop.
func (r *Replica) beginRelief(index raft.Index) {
	r.space.relief.until.Store(int64(r.Node.Opts.Clock.Monotonic().Add(reliefLasts)))
	r.space.relief.index.Store(uint64(index))
}

// relieving reports whether the replica frees what it can. Any goroutine.
func (r *Replica) relieving() bool {
	relief := &r.space.relief
	return relief.index.Load() != 0 &&
		(r.space.lacking.Load() || int64(r.Node.Opts.Clock.Monotonic()) < relief.until.Load())
}

// reliefNeedsSnapshot reports whether space is to be freed, and waits for a snapshot. Any goroutine.
func (r *Replica) reliefNeedsSnapshot() bool {
	index := r.space.relief.index.Load()
	newest := uint64(r.snapshots.newest().index)
	applied := r.progress.applied.Load()
	if needs := r.space.relief.trimNeeds.Load(); r.space.full.Load() && newest < needs && needs <= applied {
		return true
	}
	return newest < index && index <= applied && r.relieving()
}

// keepSnapshots returns how many snapshots to keep. Any goroutine.
func (r *Replica) keepSnapshots() int {
	if r.opts.DefaultKeepSnapshots && r.relieving() {
		return 1
	}
	return r.opts.KeepImages
}
