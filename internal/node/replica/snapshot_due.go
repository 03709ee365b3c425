package replica

import (
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/raft"
)

// snapshotEnd is the last entry in a snapshot, and where it ends in the log.
type snapshotEnd struct {
	index raft.Index
	end   uint64
	// time is that entry's timestamp.
	time int64
	// bytes is how much the snapshot holds.
	bytes      uint64
	checkpoint bool
	// begunIndex and begunEnd are like index and end, for the entry at which the snapshot was begun. They are higher
	// for a checkpoint that lags. Intervals count from there, or a lag of one interval would always make the next due.
	begunIndex raft.Index
	begunEnd   uint64
}

// newest returns where the newest snapshot ends, or zero if there is none.
func (s *snapshotState) newest() snapshotEnd {
	if last := s.last.Load(); last != nil {
		return *last
	}
	return snapshotEnd{}
}

// note records that this replica can start again from a snapshot that ends at b, and was begun at begun. An older one
// changes nothing. REQUIRES: the machine is durable up to b, because the log may now be trimmed up to there.
func (s *snapshotState) note(b, begun raft.Base) {
	next := &snapshotEnd{
		index: b.ID.Index, end: uint64(b.Position), time: b.LogTime,
		begunIndex: max(b.ID.Index, begun.ID.Index), begunEnd: uint64(max(b.Position, begun.Position)),
	}
	for _, meta := range s.store.List() {
		if meta.Base.ID == b.ID {
			next.bytes = meta.Bytes
			next.checkpoint = meta.Checkpoint
		}
	}
	for {
		last := s.last.Load()
		outdated := last != nil && (last.index > next.index || (last.index == next.index && !last.checkpoint))
		if outdated || s.last.CompareAndSwap(last, next) {
			return
		}
	}
}

// maybeSnapshot begins a snapshot when the log has grown enough since the last one was begun
// (GroupOptions.ImageEveryBytes).
func (s *applyState) maybeSnapshot() {
	if s.machine == nil || s.snapshots.lostState.Load() != nil || s.snapshots.inProgress.Load() || s.r.Failed() {
		return
	}
	if t := s.snapshots.notBefore.Load(); t != 0 && int64(s.r.Node.Opts.Clock.Monotonic()) < t {
		return
	}
	applied := s.progress.applied.Load()
	last, opts := s.snapshots.newest(), s.r.liveOpts.Load()
	grown := applied-uint64(last.begunIndex) >= opts.ImageEveryEntries || s.hasGrown(last, opts)
	// Callers wait for the replay after a restart. A snapshot would slow it down, and be outdated at its end.
	replayed := applied >= s.r.replay.target.Load()
	due := (grown && replayed) || s.r.dueEarly()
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
		mayCheckpoint := due && s.mayCheckpoint(base, wanted)
		// It stands in for a full snapshot, which would include this entry. A peer has no use for it, and would cause
		// another each time it asks.
		onlyForPeer := s.snapshots.peerWaits() && s.snapshots.exports.Load() == 0
		if wanted && mayCheckpoint && !onlyForPeer {
			s.snapshots.dueAt.Raise(applied)
		}
		err = s.beginSnapshot(base, mayCheckpoint)
	}
	if err != nil {
		s.r.snapshotFailed(err)
	}
}

// dueEarly reports whether something waits for a snapshot that includes a certain entry. If a checkpoint lags behind
// that entry, the next one is due at once, and includes it (statemachine.Checkpointer). Any goroutine.
func (r *Replica) dueEarly() bool {
	return uint64(r.snapshots.newest().index) < r.snapshots.dueAt.Load() || r.reliefNeedsSnapshot()
}

// hasGrown reports whether the log has grown enough for the snapshot after last.
func (s *applyState) hasGrown(last snapshotEnd, opts *config.GroupOptions) bool {
	grown, interval := s.progress.appliedEnd.Load()-last.begunEnd, last.interval(opts)
	switch {
	case grown >= interval:
		return true
	case grown < interval/2:
		return false // Taking its turn must not cost a replica two snapshots in a row.
	case interval != opts.ImageEveryBytes:
		return false // The interval follows the state's size, so the voters keep the distance that they have.
	}
	voters := s.r.configuration.Load().Configuration.Voters()
	slices.Sort(voters)
	rank := slices.Index(voters, s.r.Node.ID())
	return rank >= 0 && len(voters) > 1 && grown >= untilSnapshotSlot(last.begunEnd, interval, rank, len(voters))
}

// untilSnapshotSlot returns how far the log grows from a position until a voter's next turn to take a snapshot.
// A snapshot slows a replica's flushes, and commits with them if it slows a majority. So the voters'
// turns are spread evenly over each interval. Positions are the same on all replicas, so they need no
// messages to agree.
func untilSnapshotSlot(position, interval uint64, rank, voters int) uint64 {
	turn, at := interval/uint64(voters)*uint64(rank), position%interval
	if turn > at {
		return turn - at
	}
	return interval - (at - turn)
}

// wantsSnapshot reports whether a full snapshot is needed, even if none is due. Any goroutine.
func (r *Replica) wantsSnapshot() bool { return r.snapshots.wanted.Load() || r.needsOwnCopy() }

// interval returns how far the log grows until the next snapshot. A checkpoint costs little to make,
// and more space the older it gets. An explicit KeepBytes asks for a past that can be replayed.
func (e snapshotEnd) interval(opts *config.GroupOptions) uint64 {
	if !e.checkpoint {
		return max(opts.ImageEveryBytes, e.bytes)
	}
	// The next checkpoint may not lag at all, and this one stays only if it ends within KeepBytes of that.
	span, lag := min(e.bytes, opts.KeepBytes), e.begunEnd-e.end
	return max(opts.ImageEveryBytes, span-min(span, lag))
}
