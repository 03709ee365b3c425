package node

import "github.com/ledgerkv/ledgerkv/raft"

// snapshotEnd is the last entry in a snapshot, and where it ends in the log.
type snapshotEnd struct {
	index raft.Index
	end   uint64
	// bytes is how much the snapshot holds.
	bytes      uint64
	checkpoint bool
}

// newest returns where the newest snapshot ends, or zero if there is none.
func (s *snapshotState) newest() snapshotEnd {
	if last := s.last.Load(); last != nil {
		return *last
	}
	return snapshotEnd{}
}

// note records that this replica can start again from a snapshot. An older one changes
// nothing.
func (s *snapshotState) note(b raft.Base) {
	next := &snapshotEnd{index: b.ID.Index, end: uint64(b.Position)}
	for _, meta := range s.store.List() {
		if meta.Base.ID == b.ID {
			next.bytes = meta.Bytes
			next.checkpoint = meta.Checkpoint
		}
	}
	for {
		last := s.last.Load()
		outdated := last != nil && (last.index > next.index || last.index == next.index && !last.checkpoint)
		if outdated || s.last.CompareAndSwap(last, next) {
			return
		}
	}
}

// maybeSnapshot begins a snapshot when the log has grown enough since the last one
// (GroupOptions.ImageEveryBytes).
func (s *applyState) maybeSnapshot() {
	if s.machine == nil || s.snapshots.lostState.Load() != nil || s.snapshots.inProgress.Load() || s.r.failed() {
		return
	}
	if t := s.snapshots.notBefore.Load(); t != 0 && int64(s.r.node.opts.Clock.Monotonic()) < t {
		return
	}
	applied := s.progress.applied.load()
	last, opts := s.snapshots.newest(), s.r.liveOpts.Load()
	due := applied-uint64(last.index) >= opts.ImageEveryEntries ||
		s.progress.appliedEnd.load()-last.end >= last.interval(opts)
	due = due || s.r.reliefNeedsSnapshot()
	wanted := s.r.wantsSnapshot() && applied > 0
	if !wanted && (!due || applied == uint64(last.index)) {
		return
	}
	base, err := s.ledger.BaseAt(raft.Index(applied))
	if err == nil && len(base.Configuration.Members) == 0 {
		// A node that has just joined doesn't know the members yet, and a snapshot has to name them.
		return
	}
	s.snapshots.wanted.Store(false)
	if err == nil {
		err = s.beginSnapshot(base, due && s.mayCheckpoint(base, wanted))
	}
	if err != nil {
		s.snapshots.noteFailure(err)
	}
}

// wantsSnapshot reports whether a full snapshot is needed, even if none is due. Any goroutine.
func (r *replica) wantsSnapshot() bool { return r.snapshots.wanted.Load() || r.needsOwnCopy() }

// interval returns how far the log grows until the next snapshot. A checkpoint costs little to make,
// and more space the older it gets. An explicit KeepBytes asks for a past that can be replayed.
func (e snapshotEnd) interval(opts *GroupOptions) uint64 {
	if !e.checkpoint {
		return max(opts.ImageEveryBytes, e.bytes)
	}
	return max(opts.ImageEveryBytes, min(e.bytes, opts.KeepBytes))
}
