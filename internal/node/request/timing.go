package request

import (
	"iter"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// Timing records which phases a synchronous Group.Append went through, and when each one ended. The
// zero value has no phases.
type Timing struct {
	clock model.Clock
	// batch is set once the entries have left the leader's queue.
	batch *batchTimes
	// leaderAt is when a wait for a leader ended, or 0.
	leaderAt raft.Monotonic
	stage    appendStage
}

type appendStage uint8

const (
	awaitingLeader appendStage = iota + 1
	queuedHere
	forwardedToLeader
)

// Phases yields the name of each phase of the append, in order, with a duration. The duration is
// not the length of the phase: it is how long ago the phase ended, by the node's clock. The last
// phase ends when Append returns, and its duration is always reported as 0. The phases are:
//
//   - "leader": waiting for a leader, if that was necessary.
//   - "queue": until the leader takes the entries from its queue, as part of a batch.
//   - "flush": until the batch is durable on this node.
//   - "quorum": until the batch is committed, if that happens after the flush.
//   - "apply": until the batch is applied and the calling goroutine has resumed.
//   - "forward": sending the entries to the leader and waiting for the outcome. On a follower, this
//     phase replaces the previous four.
func (t Timing) Phases() iter.Seq2[string, time.Duration] {
	return func(yield func(string, time.Duration) bool) {
		if t.stage == 0 {
			return
		}
		now := t.clock.Monotonic()
		// phase reports whether another one follows.
		phase := func(name string, end raft.Monotonic) bool {
			if end == 0 {
				yield(name, 0)
				return false
			}
			return yield(name, now.Sub(end))
		}
		switch b := t.batch; {
		case t.stage == awaitingLeader:
			phase("leader", 0)
		case t.leaderAt != 0 && !phase("leader", t.leaderAt):
		case t.stage == forwardedToLeader:
			phase("forward", 0)
		case b == nil:
			phase("queue", 0)
		default:
			flushed, committed := raft.Monotonic(b.flushed.Load()), raft.Monotonic(b.committed.Load())
			if phase("queue", b.appended) && phase("flush", flushed) &&
				((committed != 0 && committed <= flushed) || phase("quorum", committed)) {
				phase("apply", 0)
			}
		}
	}
}

// batchTimes is shared by the proposals of one batch. The times are those of the Raft loop's turns, so
// they need no extra clock readings. 0 means not yet. Written by the Raft loop; any goroutine may read
// it.
type batchTimes struct {
	appended           raft.Monotonic
	flushed, committed atomic.Int64
	// last is the batch's last entry. Raft loop only.
	last raft.Index
}

// BatchTimer notes the progress of a leader's batches. Raft loop.
type BatchTimer struct {
	// Now is when the current turn began.
	Now raft.Monotonic
	// unflushed and uncommitted are ascending by index.
	unflushed, uncommitted []*batchTimes
	// unused is allocated for many batches at once.
	unused []batchTimes
}

const timesPerAllocation = 16

// Begin notes that a batch is being appended. last is the index of its last entry.
func (t *BatchTimer) Begin(batch []*Pending, last raft.Index) {
	if len(t.unused) == 0 {
		t.unused = make([]batchTimes, timesPerAllocation)
	}
	b := &t.unused[0]
	t.unused = t.unused[1:]
	b.appended, b.last = t.Now, last
	for _, p := range batch {
		p.times.Store(b)
	}
	t.unflushed, t.uncommitted = append(t.unflushed, b), append(t.uncommitted, b)
}

// Update notes which batches are durable and committed. It must run before the applier learns that.
func (t *BatchTimer) Update(leading bool, synced, commit uint64) {
	if !leading { // Another leader's entries may take their indexes.
		t.unflushed, t.uncommitted = nil, nil
		return
	}
	n := 0
	for ; n < len(t.unflushed) && uint64(t.unflushed[n].last) <= synced; n++ {
		t.unflushed[n].flushed.Store(int64(t.Now))
	}
	t.unflushed = slices.Delete(t.unflushed, 0, n)
	for n = 0; n < len(t.uncommitted) && uint64(t.uncommitted[n].last) <= commit; n++ {
		t.uncommitted[n].committed.Store(int64(t.Now))
	}
	t.uncommitted = slices.Delete(t.uncommitted, 0, n)
}

// TimingWithoutLeader returns the Timing of an append that has found no leader.
func TimingWithoutLeader(clock model.Clock) Timing {
	return Timing{clock: clock, stage: awaitingLeader}
}

// NoteLeader records when the wait for a leader ended. 0 means that there was none.
func (t *Timing) NoteLeader(at raft.Monotonic) { t.leaderAt = at }
