package replica

import (
	"cmp"
	"errors"
	"math"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/syncer"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
)

// logWriter hands what a replica has appended to the syncer, and tracks what is not durable yet.
// Raft loop.
type logWriter struct {
	r        *Replica
	ledger   *ledger.Ledger
	progress *progress
	opts     *config.GroupOptions

	// seq is that of the core's last output. hardState and sendSynced are the state to write and the
	// messages to send once that is durable, collected for the syncer's next batch.
	seq        uint64
	hardState  *raft.HardState
	sendSynced []raft.Message
	unsynced   []unsyncedOutput
	// lastWrite is the last output that had something to write.
	lastWrite uint64
	// appendedAt is when something was last appended. markCurrent: the ledger's durable mark has been
	// updated since.
	appendedAt  raft.Monotonic
	markCurrent bool
}

// unsyncedOutput is an output that was handed to the syncer, with the log's last entry at that time.
type unsyncedOutput struct {
	seq  uint64
	last raft.Index
}

func (w *logWriter) noteOutput(out *raft.Output) {
	w.seq, w.hardState = out.Seq, cmp.Or(out.State, w.hardState)
}

// takeSynced returns the last durable output, if one has become durable since the last call.
func (w *logWriter) takeSynced() (seq uint64, ok bool) {
	seq, n := w.r.writes.DurableSeq(), 0
	for n < len(w.unsynced) && w.unsynced[n].seq <= seq {
		n++
	}
	if n > 0 {
		w.progress.synced.Store(uint64(w.unsynced[n-1].last))
		w.unsynced = append(w.unsynced[:0], w.unsynced[n:]...)
	}
	return seq, n > 0
}

// truncate notes that the entries from an index on are gone, so no flush makes them durable.
func (w *logWriter) truncate(from raft.Index) {
	for i := range w.unsynced {
		w.unsynced[i].last = min(w.unsynced[i].last, from-1)
	}
	if w.progress.synced.Load() >= uint64(from) {
		w.progress.synced.Store(uint64(from - 1))
	}
}

// markDue returns when the ledger counts as idle, and its durable mark is to be updated.
func (w *logWriter) markDue() raft.Monotonic {
	if w.markCurrent {
		return raft.Forever
	}
	// On a slow disk the writers are still waiting after markTicks, and the mark's flush would delay their next write.
	return w.r.Node.TicksAfter(w.appendedAt, markTicks).Add(w.r.Node.syncer.Disk.Allowance())
}

// queueMark has the syncer update the durable mark.
func (w *logWriter) queueMark() {
	w.markCurrent = true
	w.r.writes.RunJob(w.updateDurableMark)
}

// overloaded reports whether the syncer or the applier is too far behind to accept more entries. An
// idle applier doesn't count: it waits for a commit, which may need the next entry (for example
// after a restart with a long log and no leader yet).
func (w *logWriter) overloaded() bool {
	if !w.behind() {
		w.progress.throttled.Store(false)
		return false
	}
	w.progress.throttled.Store(true)
	return w.behind() // a loop that caught up before the flag was set does not wake the Raft loop
}

func (w *logWriter) behind() bool {
	if w.ledger.UnsyncedBytes() > w.opts.UnsyncedBytes {
		return true
	}
	return w.opts.Factory != nil && w.r.snapshots.lostState.Load() == nil &&
		w.progress.applied.Load() < w.progress.applyLimit.Load() &&
		uint64(w.ledger.End()) > w.r.replay.backlogStart()+min(w.opts.UnappliedBytes, math.MaxInt64)
}

// hasSpaceFor reports whether records fit on the device. On a full device only prepared space is
// left. Some of it is reserved for entries without data: a leader can't begin its term without one,
// and a trim frees space. Data that releases retained entries may use a part of that reserve, and
// begins a relief.
func (w *logWriter) hasSpaceFor(records []ledger.Record, bytes int) bool {
	largest, data := 0, false
	for i := range records {
		largest, data = max(largest, len(records[i].Raw)), data || records[i].Kind == raft.KindData
		if w.r.space.full.Load() && records[i].Kind == raft.KindData && w.r.releases(records[i].Body) {
			w.r.beginRelief(records[i].ID.Index)
		}
	}
	if !data || w.ledger.Room(uint32(largest)) >= uint64(bytes) {
		return true
	}
	ordinary := func(r ledger.Record) bool { return r.Kind == raft.KindData && !w.r.releases(r.Body) }
	if !slices.ContainsFunc(records, ordinary) {
		return w.ledger.ReservedRoom(uint32(largest)) >= uint64(bytes)
	}
	// A releasing entry can only follow what the leader accepted before it learned of the shortage.
	const leftForReleasing = 16 << 10
	return w.r.space.lacking.Load() && w.ledger.ReservedRoom(uint32(largest)) >= uint64(bytes)+leftForReleasing
}

// submit hands the syncer one batch with everything that this turn has appended, and the applier
// its new limit. It reports whether there was anything to write.
func (w *logWriter) submit(now raft.Monotonic) (wrote bool) {
	if w.r.Failed() {
		return false
	}
	write, any := w.ledger.Cut(w.hardState)
	w.hardState = nil
	if any {
		w.appendedAt, w.markCurrent = now, false
		w.lastWrite = w.seq
	}
	if len(w.sendSynced) > 0 && w.diskIsSlow() {
		var early []raft.Message
		early, w.sendSynced = splitEarly(w.sendSynced, w.r.writes.DurableSeq() >= w.lastWrite)
		w.r.Node.send(w.r, early)
	}
	if !any && len(w.sendSynced) > 0 && w.r.writes.Full() {
		// Drop the messages, as a network would. Otherwise answers to the leader would pile up behind a
		// write that waits for space.
		w.sendSynced = nil
	}
	if any || len(w.sendSynced) > 0 {
		w.unsynced = append(w.unsynced, unsyncedOutput{w.seq, w.ledger.Last().Index})
		w.r.writes.Submit(syncer.Batch{Seq: w.seq, Write: write, Dirty: any, Messages: w.sendSynced})
		w.sendSynced = nil
	}
	// An entry may be committed before it is durable here. Applied then, it could be in the machine and not in the log
	// after a crash.
	if w.progress.applyLimit.Raise(min(w.progress.commit.Load(), w.progress.synced.Load())) {
		w.r.Node.applier.work.add(w.r)
	}
	return any
}

// diskIsSlow reports whether flushes are too slow for the election timers, but still end. A replica whose disk hangs
// or is full could not flush a vote, so it should stay silent.
func (w *logWriter) diskIsSlow() bool {
	n := w.r.Node
	return !w.r.raftLoop.hung && !w.r.space.writeBlocked.Load() && n.syncer.Disk.FlushTime() >= n.Opts.ElectionTimeout/4
}

// splitEarly separates the messages that need not wait for the syncer. Behind slow flushes they would arrive so late
// that every voter campaigns and the vote is split, or that a new leader can't commit in time.
// Pass durable if the replica has flushed all its writes.
func splitEarly(messages []raft.Message, durable bool) (early, rest []raft.Message) {
	for _, m := range messages {
		switch {
		case durable:
			early = append(early, m) // It would only queue behind the flushes of other groups.
		case m.Type == raft.MsgPreVote, m.Type == raft.MsgPreVoteResp:
			early = append(early, m) // It promises nothing that a crash could break.
		case m.Type == raft.MsgVoteResp && m.Reject:
			early = append(early, m) // Nor does a refusal, without which two rivals would both count on this voter.
		case m.Type == raft.MsgVote && !m.Force:
			// A refused pre-vote announces the term, so that a slow voter waits for the request and does not campaign.
			refusal := raft.Message{Type: raft.MsgPreVoteResp, From: m.From, To: m.To, Term: m.Term, Reject: true}
			early = append(early, refusal)
			rest = append(rest, m)
		default:
			rest = append(rest, m)
		}
	}
	return early, rest
}

// updateDurableMark brings the durable mark of an idle ledger up to date. A late mark only makes
// recovery longer, so on a full disk the update is left out. Syncer, Close.
func (w *logWriter) updateDurableMark() error {
	if err := w.ledger.Idle(); !errors.Is(err, ledger.ErrNoSpace) {
		return err
	}
	return nil
}
