package replica

import (
	"path"
	"runtime/debug"
	"runtime/metrics"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/raft"
)

// Snapshots are due when the log has grown, so an idle store would keep the log and the snapshots
// of everything that was deleted from it. Each replica returns that space by itself:
//
//  1. The applier lets the machine free what it has discarded (watchSize).
//  2. If the state has then shrunk to a quarter of its peak, and by two segments, the applier begins
//     a snapshot. That is at most a third of what was freed, so such snapshots write little.
//  3. Once it is durable, the older snapshots and the spare segments are removed, the leader proposes
//     a trim, and the heap is collected (returnSpace). Floors, holds and transfers delay that trim like
//     any other.

// reclaimer is a machine that knows its size, as a store does. The applier calls its methods.
type reclaimer interface {
	// Size must be fast. bytes estimates the size of a snapshot, plus the discarded state that is
	// not freed yet. live is the same estimate without the old versions of overwritten keys.
	// settled is true if nothing is left to free.
	Size() (bytes, live uint64, settled bool)
	// Reclaim frees a bounded amount of discarded state, and reports whether to call it again at once.
	Reclaim() (more bool)
}

const (
	// A state has shrunk if it is shrinkFactor times smaller than its peak, and smaller by at least
	// shrinkSegments segments. A trim could not remove less.
	shrinkFactor   = 4
	shrinkSegments = 2
	// reclaimDelay is the time between two checks of a machine that is not settled. A busy one frees
	// its state while it applies entries, and needs no calls of Reclaim.
	reclaimDelay = time.Second
	// shrinkPause is the least time between two attempts to make such a snapshot, or to remove the older ones.
	shrinkPause = 10 * time.Second
	// A garbage collection is forced only for minCollectBytes or more, and only if the whole heap is
	// at most maxHeapFactor times as large as that.
	minCollectBytes = 32 << 20
	maxHeapFactor   = 8
)

// shrinkage records that the state at an index has size bytes, and had freed bytes more at its peak.
type shrinkage struct {
	index       raft.Index
	size, freed uint64
}

// sizeWatch follows the size of a replica's state. Applier.
type sizeWatch struct {
	// bytes is the size of the state with its history. Any goroutine may read it.
	bytes atomic.Uint64
	// known is set once the machine has been settled. Pebble looks empty until it has measured its files.
	known atomic.Bool
	// peak is the largest live size of the state, or size of a stored snapshot, since space was last
	// returned. History that merely expires is no reason to give up the log, which undo needs.
	peak uint64
	// counted is the newest snapshot that peak includes.
	counted *snapshotEnd
	// requested is the shrinkage for which a snapshot was requested last, until that is durable.
	requested *shrinkage
	// armed: a timer will set due. stuck: the machine has not been settled since it was started.
	armed, stuck bool
	due          atomic.Bool
}

// watchSize has the machine free discarded state, and begins a snapshot if the state has shrunk. It
// reports whether there is more to do at once. A settled machine needs no timer.
func (s *applyState) watchSize() (more bool) {
	machine, ok := s.machine.(reclaimer)
	if !ok || s.r.Failed() || s.ended || s.abandon.Load() != nil || s.snapshots.lostState.Load() != nil {
		return false
	}
	w := &s.size
	due := w.due.Load()
	if due && w.stuck && machine.Reclaim() {
		return true
	}
	if due {
		w.due.Store(false)
		w.armed = false
	}
	size, live, settled := machine.Size()
	w.bytes.Store(size)
	if settled {
		w.known.Store(true)
	}
	w.updatePeak(s.snapshots, live)
	w.stuck = w.stuck && !settled
	shrunk := size <= w.peak/shrinkFactor && w.peak-size >= shrinkSegments*s.r.opts.SegmentSize
	switch {
	case w.armed:
	case due && settled && shrunk && !s.snapshots.inProgress.Load():
		w.requested = &shrinkage{index: raft.Index(s.progress.applied.Load()), size: size, freed: w.peak - size}
		s.snapshots.shrinking.Store(w.requested)
		s.snapshots.wanted.Store(true)
		s.maybeSnapshot()
		s.watchSizeAfter(shrinkPause)
	case !settled || shrunk:
		w.stuck = !settled
		s.watchSizeAfter(reclaimDelay)
	}
	return false
}

// updatePeak includes the state's live size and any new snapshot in the peak.
func (w *sizeWatch) updatePeak(s *snapshotState, size uint64) {
	last := s.last.Load()
	if w.requested != nil && s.shrinking.Load() == nil {
		w.peak, w.counted, w.requested = w.requested.size, s.last.Load(), nil
	} else if last != w.counted && w.requested == nil {
		for _, meta := range s.store.List() {
			w.peak = max(w.peak, meta.Bytes)
		}
		w.counted = last
	}
	w.peak = max(w.peak, size)
}

// watchSizeAfter starts the timer of watchSize.
func (s *applyState) watchSizeAfter(delay time.Duration) {
	s.size.armed = true
	s.r.Node.snapshots.tell(tellLater{s.r, delay, sizeCheckDue{}})
}

// shrunk reports whether the newest snapshot was made because the state had shrunk. Any goroutine.
func (s *snapshotState) shrunk() bool {
	index := s.shrunkAt.Load()
	return index != 0 && raft.Index(index) == s.newest().index
}

// shrunkFile holds shrunkAt, since nothing else shows that a trim is due once the large snapshots are gone.
const shrunkFile = "SHRUNK"

func (r *Replica) saveShrunk(index raft.Index) {
	dir := r.Node.GroupDir(r.opts.ID)
	text := strconv.AppendUint(nil, uint64(index), 10)
	if err := fs.WriteFileAtomic(r.Node.Opts.FS, dir, path.Join(dir, shrunkFile), text); err != nil {
		r.Log.Warn("a restart may keep the log of the deleted state", "err", err)
	}
}

// loadShrunk ignores errors: an index has no effect unless it is that of the newest snapshot.
func (r *Replica) loadShrunk() {
	text, _ := fs.ReadFile(r.Node.Opts.FS, path.Join(r.Node.GroupDir(r.opts.ID), shrunkFile))
	index, _ := strconv.ParseUint(string(text), 10, 64)
	r.snapshots.shrunkAt.Store(index)
}

// returnSpace frees what a durable snapshot has made unnecessary, if the state had shrunk before it.
func (m *snapshots) returnSpace(r *Replica, index raft.Index) {
	shrinking := r.snapshots.shrinking.Load()
	if shrinking == nil || index < shrinking.index {
		return
	}
	r.snapshots.shrunkAt.Store(uint64(index))
	r.snapshots.shrinking.Store(nil)
	r.saveShrunk(index)
	r.Log.Info("the state has shrunk; returning its space", "bytes", shrinking.size, "freed", shrinking.freed)
	m.removeLargeSnapshots(r)
	m.node.provisioner.work.Add(r)
	if worthCollecting(shrinking.freed) {
		m.node.Spawn(&m.node.Stopped, debug.FreeOSMemory)
	}
}

// removeLargeSnapshots removes the snapshots from before the state had shrunk, or from before a
// checkpoint. If KeepImages is set, it decides instead. If KeepBytes is set, those within that much of
// the log stay, as past states can be replayed from them.
func (m *snapshots) removeLargeSnapshots(r *Replica) {
	if r.closing.requested.Load() {
		return
	}
	s := &r.snapshots
	if !r.opts.DefaultKeepSnapshots || (!s.shrunk() && !s.newest().checkpoint) {
		return
	}
	newest, opts := s.newest(), r.liveOpts.Load()
	older := func() (all, needed int) {
		for _, meta := range s.store.List() {
			if meta.Base.ID.Index >= newest.index {
				break
			}
			all++
			if !opts.DefaultKeepBytes && newest.end-uint64(meta.Base.Position) <= opts.KeepBytes {
				needed++
			}
		}
		return all, needed
	}
	_, needed := older()
	if err := s.store.Retain(1+needed, newest.index); err != nil {
		r.Log.Warn("removing old snapshots", "err", err)
	}
	if left, _ := older(); left > needed { // A transfer or a backup is reading it.
		m.tell(tellLater{r, shrinkPause, largeSnapshotsDue{}})
	}
}

// keepBytes is GroupOptions.KeepBytes. The default saves a follower from receiving a snapshot, so after
// the state has shrunk it is no more than the size of that. Raft loop.
func (rt *retention) keepBytes() uint64 {
	if rt.opts.DefaultKeepBytes && rt.snapshots.shrunk() {
		return min(rt.opts.KeepBytes, rt.snapshots.newest().bytes)
	}
	return rt.opts.KeepBytes
}

// worthCollecting reports whether to force a garbage collection after a state has shrunk by freed
// bytes. An idle process collects only every two minutes, and then returns memory slowly. But a
// collection costs in proportion to the whole heap, which may be mostly the program's own.
func worthCollecting(freed uint64) bool {
	samples := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/gogc:percent"}}
	metrics.Read(samples)
	live, enabled := samples[0].Value.Uint64(), int64(samples[1].Value.Uint64()) >= 0
	return enabled && freed >= max(minCollectBytes, live/maxHeapFactor)
}
