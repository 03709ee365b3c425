package node

import (
	"errors"
	"fmt"
	"math"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
)

// owner is the loop that drives the cores of some groups and appends to their logs. It never
// flushes, never touches a socket and never applies.
type owner struct {
	node *Node
	loop *Loop
	work worklist
	// timerDue: a timer is due, or the disk has stalled or works again.
	timerDue atomic.Bool
	// nextTimerAt is when the first active replica has a timer due, a raft.Monotonic. Owner to ticker.
	nextTimerAt atomic.Int64

	// Owner only from here on. stalled is what the cores were last told of the disk.
	stalled bool
	// active are the replicas with timers: all but those of quiet groups. The others are checked at
	// idleCheckedAt.
	active        []*replica
	idleCheckedAt raft.Monotonic
}

func newOwner(n *Node, number int) *owner {
	o := &owner{node: n}
	o.loop = n.newLoop(fmt.Sprintf("owner-%d", number), promptStep, o.turn)
	o.work = worklist{stage: ownerStage, loop: o.loop}
	return o
}

// turnBytes bounds what one turn takes in for one group, so that a busy group can't starve the
// others.
const turnBytes = 4 << 20

func (o *owner) turn() (more bool) {
	if o.timerDue.Swap(false) {
		o.watchDisk()
		o.runDueReplicas()
	}
	for _, r := range o.work.take() {
		o.activate(r)
		if r.turn() {
			o.work.add(r)
			more = true
		}
		o.nextTimerAt.Store(min(o.nextTimerAt.Load(), int64(r.nextTimerAt)))
		o.loop.step()
	}
	return more
}

// turn does one group's work. It takes in the progress of the other loops, events, messages, reads
// and proposals. Then it carries out the core's output: it appends to the tail in memory, sends
// messages, and gives the syncer one batch.
func (r *replica) turn() (more bool) {
	if r.failed() {
		r.nextTimerAt = raft.Forever
		r.abandonReads()
		r.requeueLeaderAcks()
		r.abandonChanges(r.failure.Load())
		r.resignStopped()
		r.runControl() // somebody may wait for an answer
		return false
	}
	now := r.node.opts.Clock.Monotonic()
	r.runTimers(now)
	r.takeProgress()
	r.runControl()
	r.takeMessages()
	r.continueChange()
	r.takeReads(now)
	more = r.takeProposals()
	if r.takeOutput(nil, nil) {
		r.updateFormat()
	}
	r.publishLease()
	r.answerVoters(now)
	r.submitWrites(now)
	r.nextTimerAt = r.nextTimer(now)
	// If the round that the queued reads waited for is over, they can start the next one.
	return more || r.readsInRounds == 0 && !r.reads.empty()
}

// takeProgress tells the core what has become durable and applied since the last turn.
func (r *replica) takeProgress() {
	if seq := r.syncedSeq.load(); len(r.unsynced) > 0 && r.unsynced[0].seq <= seq {
		n := 0
		for n < len(r.unsynced) && r.unsynced[n].seq <= seq {
			n++
		}
		r.synced.Store(uint64(r.unsynced[n-1].last))
		r.unsynced = append(r.unsynced[:0], r.unsynced[n:]...)
		r.core.Synced(seq)
		r.answerSynced()
	}
	// An installation raises r.applied before the core knows of the new base, hence the min. While the
	// machine's state is lost, r.applied is below the base, which for the core is applied.
	if r.snapshots.lostState.Load() == nil {
		r.core.Applied(raft.Index(min(r.applied.load(), r.commit.load())))
	}
}

// runControl runs what the other loops and callers have asked for.
func (r *replica) runControl() {
	for _, f := range r.control.take() {
		f(r)
	}
}

// takeMessages steps the core through what peers said.
func (r *replica) takeMessages() {
	for _, in := range r.inbox.take() {
		if r.failed() {
			return
		}
		r.takeMessage(&in)
		r.node.releaseFrame(in.frame)
	}
}

func (r *replica) takeMessage(in *inbound) {
	if !r.isTrusted(&in.message) {
		return
	}
	if in.message.Type != raft.MsgAppend || len(in.records) == 0 {
		r.step(in.message, nil)
		return
	}
	if r.overloaded() {
		return // not acknowledged: the leader sends it again later
	}
	if !r.hasSpaceFor(in.records, in.bytes) {
		r.refusesAppends.Store(true)
		return
	}
	if r.refusesAppends.Load() && in.message.Prev.Index > r.ledger.Last().Index {
		// The entries before these found no space. A rejection would make the leader send them again at
		// once.
		return
	}
	if sum, ok := r.ledger.ChecksumAt(in.message.Prev); ok && sum != in.records[0].PrevChecksum {
		r.log.Error("refusing the leader's entries", "err", errDiverged, "from", in.message.From, "prev", in.message.Prev)
		r.refusedBecause.Store(&errDiverged)
		return
	}
	if err := r.checkFormats(in.records); err != nil {
		r.log.Error("refusing the leader's entries", "err", err, "from", in.message.From)
		r.refusedBecause.Store(&err)
		return
	}
	if r.refusedBecause.Load() != nil {
		r.refusedBecause.Store(nil)
	}
	if err := r.ledger.PrepareTruncate(in.records); errors.Is(err, ledger.ErrNoSpace) {
		return // no file can be opened for now; not acknowledged either
	}
	r.step(in.message, in.records)
	if r.refusesAppends.Load() && r.ledger.Last().Index >= in.message.Last.Index {
		r.refusesAppends.Store(false)
	}
}

func (r *replica) step(m raft.Message, records []ledger.Record) {
	if len(records) > 0 {
		r.takeOutput(nil, nil) // entries that the core made itself must not be taken for these records
	}
	r.entries = r.entries[:0]
	for i := range records {
		rec := &records[i]
		r.entries = append(r.entries, raft.Entry{ID: rec.ID, Kind: rec.Kind, Size: raft.RecordSize(len(rec.Body)), Body: rec.Body})
	}
	if err := r.core.Step(m, r.entries); err != nil {
		r.log.Debug("message refused", "err", err, "type", m.Type, "from", m.From)
		return
	}
	if len(records) > 0 {
		r.takeOutput(records, nil)
	}
}

// overloaded reports whether the syncer or the applier is too far behind to take more in. An idle
// applier doesn't count: it waits for a commit, which may need the very entry that is to come
// (after a restart, say, with a long log and no leader yet).
func (r *replica) overloaded() bool {
	if !r.behind() {
		r.throttled.Store(false)
		return false
	}
	r.throttled.Store(true)
	return r.behind() // a loop that caught up before the flag was set does not wake the owner
}

func (r *replica) behind() bool {
	if r.ledger.UnsyncedBytes() > r.opts.UnsyncedBytes {
		return true
	}
	return r.opts.Factory != nil && r.snapshots.lostState.Load() == nil && r.applied.load() < r.applyLimit.load() &&
		uint64(r.ledger.End())-r.appliedEnd.load() > r.opts.UnappliedBytes
}

// hasSpaceFor reports whether records fit on the device. On a full device only prepared space is
// left. Some of it is reserved for entries without data: a leader can't begin its term without one,
// and a trim frees space.
func (r *replica) hasSpaceFor(records []ledger.Record, bytes int) bool {
	largest, data := 0, false
	for i := range records {
		largest, data = max(largest, len(records[i].Raw)), data || records[i].Kind == raft.KindData
	}
	return !data || r.ledger.Room(uint32(largest)) >= uint64(bytes)
}

// takeProposals proposes what is queued. While the other loops are behind, proposals stay queued;
// the queue is bounded, and progress wakes the owner. On a full disk they are refused.
func (r *replica) takeProposals() (more bool) {
	if r.proposals.empty() {
		return false
	}
	// The batch needs an output of its own, and an earlier one may end this replica's leadership.
	if !r.takeOutput(nil, nil) {
		return false
	}
	if !r.leading {
		err := &raft.NotLeaderError{Leader: r.roles.load().Leader}
		for _, p := range r.proposals.take(math.MaxUint64, math.MaxUint32) {
			p.complete(Proposed{}, err)
		}
		return false
	}
	if r.overloaded() || !r.proposals.atLeast(r.entriesInFlight()) {
		return false
	}
	room, largest := max(turnBytes, uint64(r.proposals.firstSize())), uint32(math.MaxUint32)
	if r.ledger.Room(0) < math.MaxInt64 { // the disk is full
		// A record that does not fit into the rest of a segment wastes it, so the room depends on the
		// largest record. A larger one that arrives from now on waits for the next turn.
		largest = r.proposals.largestRecord()
		room = min(room, r.ledger.Room(largest))
	}
	r.proposals.appending.Lock()
	defer r.proposals.appending.Unlock()
	batch := r.proposals.take(room, largest)
	if len(batch) > 0 {
		r.propose(batch)
		return !r.proposals.empty()
	}
	r.diskFull.Store(true) // the ticker has the provisioner try again
	refusal := r.noSpaceError()
	for _, p := range r.proposals.take(math.MaxUint64, math.MaxUint32) {
		p.complete(Proposed{}, refusal)
	}
	return false
}

// entriesInFlight is the number of entries that are neither durable here nor committed. While there
// are more of them than queued proposals, the proposals wait: the next flush begins only after the
// present one, and a larger batch costs the same message and flush. A lone writer never waits, and
// nobody waits for a peer or for space on a full disk.
func (r *replica) entriesInFlight() uint64 {
	last := uint64(r.ledger.Last().Index)
	if r.diskFull.Load() {
		return 0
	}
	return last - min(last, max(r.synced.Load(), r.commit.load()))
}

// propose proposes one batch and appends it to the tail. REQUIRES: the core has no output.
func (r *replica) propose(batch []*Pending) {
	r.entries = r.entries[:0]
	propose := r.core.ProposeAsync
	for _, p := range batch {
		r.entries = p.appendEntries(r.entries)
		if p.ack != AckLeader {
			propose = r.core.Propose
		}
	}
	if err := propose(r.entries); err != nil {
		if errors.Is(err, raft.ErrNoSpace) {
			err = errOthersFull
		}
		for _, p := range batch {
			p.complete(Proposed{}, err)
		}
		return
	}
	if !r.takeOutput(nil, batch) { // the replica has stopped, and nothing of the batch has left it
		for _, p := range batch {
			p.complete(Proposed{}, r.failure.Load())
		}
	}
}

// takeOutput carries out the core's output: truncate, append, send, and inform the other loops.
// records are those that a peer sent, batch the proposals that were just accepted; entries in the
// output come from one of them or from the core itself. It returns false when the replica has
// stopped; nothing has been sent then.
func (r *replica) takeOutput(records []ledger.Record, batch []*Pending) bool {
	if r.failed() {
		return false
	}
	if !r.core.HasOutput() {
		return true
	}
	out := r.core.Output()
	r.seq = out.Seq
	if out.State != nil {
		r.hardState = out.State
	}
	if out.Truncate != 0 {
		r.truncate(out.Truncate)
		if r.failed() {
			return false
		}
	}
	if err := r.append(out.Append, records, batch); err != nil {
		r.fail(err)
		return false
	}
	r.sendSynced = append(r.sendSynced, r.withoutVoteRequests(out.SendSynced)...)
	r.publish(&out)
	// The lease is published after the commit index that it goes with, and before messages that may
	// ask another node to lead.
	r.publishLease()
	r.node.send(r, out.Send)
	r.endReads(&out)
	if out.Install != nil {
		r.node.snapshots.install(r, out.Install.Base)
	}
	r.core.Reuse(&out)
	return true
}

func (r *replica) truncate(from raft.Index) {
	if err := r.ledger.Truncate(from); err != nil {
		r.fail(err)
		return
	}
	r.trim.ages.truncate(r.ledger.Tip())
	r.replay.limit(from - 1)
	for i := range r.unsynced {
		r.unsynced[i].last = min(r.unsynced[i].last, from-1)
	}
	if r.synced.Load() >= uint64(from) {
		r.synced.Store(uint64(from - 1))
	}
	for len(r.trims) > 0 && r.trims[len(r.trims)-1].at >= from {
		r.trims = r.trims[:len(r.trims)-1]
	}
}

// append appends entries to the tail and registers the proposals that wait for them.
func (r *replica) append(entries []raft.Entry, records []ledger.Record, batch []*Pending) error {
	if len(entries) == 0 {
		return nil
	}
	now := r.node.opts.Clock.Wall()
	r.newWaiters = r.newWaiters[:0]
	for i := range entries {
		e := &entries[i]
		if e.Kind == raft.KindTrim {
			if keep, err := raft.DecodeTrim(e.Body); err == nil {
				r.noteTrim(e.ID.Index, keep)
			}
		}
		if records != nil {
			if err := r.ledger.AppendRecord(records[e.ID.Index-records[0].ID.Index]); err != nil {
				return err
			}
			continue
		}
		crc := uint64(0)
		if len(batch) > 0 {
			crc = batch[0].nextChecksum()
		} else {
			crc = ledger.BodyChecksum(e.Body)
		}
		written, err := r.ledger.Append(*e, crc, now)
		if err != nil {
			return err
		}
		if len(batch) > 0 {
			at := place{written.Position, written.Length}
			if wasLast := batch[0].notePlace(at); wasLast {
				r.register(waiter{at: e.ID, place: at, pending: batch[0]})
				batch = batch[1:]
			}
		}
	}
	if len(r.newWaiters) > 0 || len(r.leaderAcks) > 0 {
		r.concurrentWriters.Store(r.waiting.add(r.newWaiters)+len(r.leaderAcks) > 1)
	}
	return nil
}

// register has a proposal wait for what it asks for.
func (r *replica) register(w waiter) {
	if w.pending.ack == AckLeader {
		r.leaderAcks = append(r.leaderAcks, w)
	} else {
		r.newWaiters = append(r.newWaiters, w)
	}
}

// publish makes commit index, role and configuration visible to the other loops and to users.
func (r *replica) publish(out *raft.Output) {
	if !r.leading && out.Role == raft.Leader {
		r.trim.proposed = r.proposedTrims()
		r.refusesAppends.Store(false) // it was about another leader's entries
	}
	wasLeading := r.leading
	r.leading = out.Role == raft.Leader
	if s, changed := r.roles.publish(out.Role, out.Term, out.Leader, out.TermStart, raft.Index(r.applied.load())); changed {
		r.notifyRoleChange(s)
	}
	if wasLeading && !r.leading {
		r.requeueLeaderAcks()
		// This comes after the new role is published, so that an offer that still saw the old one is
		// cancelled, too.
		r.node.snapshots.cancelSending(r)
		if r.noSpace() {
			r.log.Warn("leadership was left to others: there is no space for writes on this node")
		}
	}
	r.noteQuiet(out)
	if out.ConfigurationChanged {
		entry := out.Configuration
		r.configuration.Store(&entry)
		r.checkMemberDirectories()
	}
	at := uint64(out.Configuration.ID.Index)
	configurationCommitted := r.commit.load() < at && uint64(out.Commit) >= at
	wasRemoved := r.removed.Swap(out.Removed)
	if wasRemoved != out.Removed || configurationCommitted || out.ConfigurationChanged {
		r.node.peers.loop.notify()
	}
	if r.commit.raise(uint64(out.Commit)) {
		r.takeTrims(out.Commit)
	}
	r.endChanges(out)
	if out.Removed && !wasRemoved {
		r.abandonWaiters(out.Commit)
		r.abandonChanges(errRemoved)
	}
}

// abandonWaiters ends the wait for entries whose outcome this node will never learn, as it was
// removed. Owner.
func (r *replica) abandonWaiters(commit raft.Index) {
	for _, w := range r.waiting.takeAbove(commit) {
		w.pending.complete(Proposed{}, uncertain(errRemoved))
	}
}

// submitWrites gives the syncer one batch with everything that this turn has appended, and the
// applier its new limit.
func (r *replica) submitWrites(now raft.Monotonic) {
	if r.failed() {
		return
	}
	write, any := r.ledger.Cut(r.hardState)
	r.hardState = nil
	if any {
		r.appendedAt, r.markCurrent = now, false
		r.noteAge()
	}
	if !any && len(r.sendSynced) > 0 && r.writes.full() {
		// Drop the messages, as a network would. Otherwise answers to the leader would pile up behind a
		// write that waits for space.
		r.sendSynced = nil
	}
	if any || len(r.sendSynced) > 0 {
		r.unsynced = append(r.unsynced, unsyncedOutput{r.seq, r.ledger.Last().Index})
		r.writes.push(writeBatch{seq: r.seq, write: write, dirty: any, messages: r.sendSynced})
		r.sendSynced = nil
		r.node.syncer.work.add(r)
	}
	if r.applyLimit.raise(min(r.commit.load(), r.synced.Load())) {
		r.node.applier.work.add(r)
	}
}
