package replica

import (
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/node/loop"
	"github.com/ledgerkv/ledgerkv/internal/node/process"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
)

// raftLoop is the loop that drives the cores of some groups and appends to their logs. It never
// flushes, never touches a socket and never applies.
type raftLoop struct {
	node *Runtime
	loop *loop.Loop
	work *loop.Worklist[*Replica]
	// timerDue: a timer is due, or the disk has stalled or works again.
	timerDue atomic.Bool
	// nextTimerAt is when the first active replica has a timer due, a raft.Monotonic. Raft loop to ticker.
	nextTimerAt atomic.Int64

	// Raft loop only from here on. stalled and hung are what the cores were last told of the disk.
	stalled, hung bool
	// active are the replicas with timers: all but those of quiet groups. The others are checked at
	// idleCheckedAt.
	active        []*driver
	idleCheckedAt raft.Monotonic
}

func newRaftLoop(n *Runtime, number int) *raftLoop {
	o := &raftLoop{node: n}
	o.loop = n.AddLoop(fmt.Sprintf("owner-%d", number), process.PromptStep, o.turn)
	o.work = newWorklistFor(raftStage, o.loop)
	return o
}

// turnBytes limits the input that one turn processes for one group, so that a busy group can't
// starve the others.
const turnBytes = 4 << 20

func (o *raftLoop) turn() (more bool) {
	if o.timerDue.Swap(false) {
		o.watchDisk()
		o.runDueReplicas()
	}
	for _, r := range o.work.Take() {
		d := r.driver
		o.activate(d)
		if d.turn() {
			o.work.Add(r)
			more = true
		}
		o.nextTimerAt.Store(min(o.nextTimerAt.Load(), int64(d.nextTimerAt)))
		o.loop.Step()
	}
	return more
}

// driver runs one replica's core, and holds the state that only the Raft loop may touch. Other
// goroutines send it messages (messages.go).
type driver struct {
	r        *Replica
	core     *raft.Core
	ledger   *ledger.Ledger
	progress *progress

	writer      logWriter
	proposer    proposer
	rounds      readRounds
	lastRead    readWatch
	wokeAt      raft.Monotonic // when the group last stopped being quiet, or 0
	retention   retention
	members     memberChanges
	trust       memberTrust
	format      formatState
	maintenance maintenances
	loss        lossWatch
	lostLeaders leaderLosses
	tenure      tenureHold

	leading bool
	// chosen is the target of an operator's transfer that is in progress, or None.
	chosen raft.NodeID
	// active: the replica is on its Raft loop's list of replicas with timers. tickedAt is when the core was
	// last told the time, and nextTimerAt when a timer is due next.
	active                bool
	tickedAt, nextTimerAt raft.Monotonic
	// unreadable is the damaged entry that a peer last needed.
	unreadable raft.Index
	// stuckAt is one more than the index at which releaseStuckWaiters last found the replica stuck,
	// or 0.
	stuckAt uint64
	// delivered has each peer's last count of Links.Delivered, while entries wait to be committed.
	delivered map[raft.NodeID]uint64

	entries []raft.Entry // scratch
}

// coreDriver is the interface through which the parts of a driver call it.
type coreDriver interface {
	leads() bool
	hasTenure() bool
	takeOutput(records []ledger.Record, batch []*request.Pending) bool
}

func newDriver(r *Replica, core *raft.Core, ages *ageTracker) *driver {
	n, l, p, now := r.Node, r.Ledger, &r.progress, r.Node.Opts.Clock.Monotonic()
	d := &driver{r: r, core: core, ledger: l, progress: p, tickedAt: now}
	d.writer = logWriter{r: r, ledger: l, progress: p, opts: &r.opts, appendedAt: now}
	d.proposer = proposer{r: r, driver: d, core: core, ledger: l, progress: p, queue: &r.proposals, writer: &d.writer,
		forwarders: map[raft.NodeID]raft.Index{}}
	d.rounds = readRounds{core: core, boot: n.Boot, leaseTime: r.opts.Lease, queue: &r.reads, waiting: &r.readWaiting,
		applied: &p.applied, replay: &r.replay, lease: &r.lease, failure: &r.Failure, clock: n.Opts.Clock}
	d.retention = retention{r: r, driver: d, core: core, ledger: l, progress: p, snapshots: &r.snapshots,
		opts: &r.opts, clock: n.Opts.Clock, ages: ages, moves: moves{d: d}, sweeps: sweeps{d: d},
		cleanup: cleanup{d: d},
		exact:   exactTrims{progress: p}}
	d.members = memberChanges{r: r, node: n, driver: d, core: core, ledger: l}
	d.lostLeaders = leaderLosses{r: r, members: &d.members}
	d.format = formatState{r: r, driver: d, core: core, ledger: l, proposer: &d.proposer}
	d.trust = memberTrust{node: n, log: r.Log, configuration: &r.configuration, status: &r.status}
	d.maintenance.init(r, d)
	d.loss = newLossWatch(r, core)
	return d
}

func (d *driver) leads() bool { return d.leading }

// turn does one group's work. It takes in the progress of the other loops, events, messages, reads
// and proposals. Then it carries out the core's output: it appends to the tail in memory, sends
// messages, and gives the syncer one batch.
func (d *driver) turn() (more bool) {
	if d.r.Failed() {
		d.nextTimerAt = raft.Forever
		d.rounds.abandon()
		d.proposer.requeueLeaderAcks()
		d.members.abandon(d.r.Failure.Load())
		d.resignStopped()
		d.runControl() // a caller may be waiting for an answer
		return false
	}
	if d.r.life.loading.Load() {
		d.nextTimerAt = raft.Forever
		d.runControl()
		return false
	}
	now := d.r.Node.Opts.Clock.Monotonic()
	d.proposer.timer.Now = now
	d.runTimers(now)
	d.takeProgress()
	d.runControl()
	d.takeMessages()
	d.members.proceed()
	d.reportVolunteer()
	d.rounds.start(now)
	d.restAfterReads(now)
	d.format.raiseIfDue()
	more = d.proposer.take(now)
	d.announceCommit()
	d.takeOutput(nil, nil)
	d.rounds.publishLease()
	d.proposer.answerVoters(now)
	d.lostLeaders.endWaits(now) // after the messages, which may have brought the outcomes
	d.proposer.timer.Update(d.leading, d.progress.synced.Load(), d.progress.commit.Load())
	d.retention.exact.hide(d.r.NoSpace()) // before the applier completes the trim
	if d.writer.submit(now) {
		d.retention.ages.update()
	}
	d.loss.endTurn()
	d.nextTimerAt = d.nextTimer(now)
	// If the round that the queued reads waited for is over, they can start the next one.
	return more || (d.rounds.minBatch() == 0 && !d.r.reads.Empty())
}

// takeProgress tells the core what has become durable and applied since the last turn.
func (d *driver) takeProgress() {
	if seq, ok := d.writer.takeSynced(); ok {
		d.core.Synced(seq)
		d.proposer.answerSynced()
	}
	// An installation raises applied before the core knows of the new base, hence the min. While the
	// machine's state is lost, applied is below the base, which for the core is applied.
	if d.r.snapshots.lostState.Load() == nil {
		d.core.Applied(raft.Index(min(d.progress.applied.Load(), d.progress.commit.Load())))
	}
}

// runControl handles the messages that other loops and callers have queued.
func (d *driver) runControl() {
	for _, m := range d.r.control.Take() {
		m.handle(d)
	}
}

// takeMessages steps the core through the messages from peers.
func (d *driver) takeMessages() {
	messages := d.r.inbox.take()
	d.loss.applyRollbacks()
	for _, in := range messages {
		if d.r.Failed() {
			return
		}
		d.takeMessage(&in)
		d.r.Node.Links.ReleaseFrame(in.frame)
	}
}

func (d *driver) takeMessage(in *inbound) {
	if in.ages != nil {
		d.retention.ages.inherit(*in.ages)
		return
	}
	if in.disconnected {
		delete(d.retention.ages.sentIn, in.message.From)
		d.core.Unreachable(in.message.From)
		return
	}
	d.core.EnterTimeline(d.r.Node.Timeline()) // a node that joins adopts it with its first peer
	// A dormant replica may replace one that has voted, and a distrusted member is not the node that has voted under
	// its ID. Either could give a term a second leader.
	if d.r.life.dormant.Load() || !d.trust.isTrusted(&in.message) || d.r.Node.authority.Abstains(&in.message) {
		return
	}
	if d.r.hasOtherFirstMembers(&in.message) || d.r.Node.authority.DelaysVote(d.r.opts.ID, &in.message) {
		return
	}
	if err := d.loss.checkLeaderCommit(&in.message); err != nil {
		d.r.fail(err)
		return
	}
	d.loss.noteVoterAddresses(&in.message)
	d.loss.terms.checkFollower(&in.message)
	if in.message.Type != raft.MsgAppend || len(in.records) == 0 {
		d.step(in.message, nil)
		return
	}
	if d.writer.overloaded() {
		return // not acknowledged: the leader sends it again later
	}
	if !d.writer.hasSpaceFor(in.records, in.bytes) {
		d.r.space.refusesAppends.Store(true)
		return
	}
	if d.r.space.refusesAppends.Load() && in.message.Prev.Index > d.ledger.Last().Index {
		// The entries before these found no space. A rejection would make the leader send them again at
		// once.
		return
	}
	// The core compares only indexes and terms. If the checksums differ, the logs do, and appending would mix them.
	if sum, ok := d.ledger.ChecksumAt(in.message.Prev); ok && sum != in.records[0].PrevChecksum {
		d.r.Log.Error("refusing the leader's entries",
			"err", errDiverged, "from", in.message.From, "prev", in.message.Prev)
		d.r.status.refusedBecause.Store(&errDiverged)
		return
	}
	// An acknowledgement would count toward the commit of entries that this node could not apply.
	if err := d.r.Node.checkFormats(in.records); err != nil {
		d.r.Log.Error("refusing the leader's entries", "err", err, "from", in.message.From)
		d.r.status.refusedBecause.Store(&err)
		return
	}
	if d.r.status.refusedBecause.Load() != nil {
		d.r.status.refusedBecause.Store(nil)
	}
	if err := d.ledger.PrepareTruncate(in.records); errors.Is(err, ledger.ErrNoSpace) {
		return // no file can be opened for now; not acknowledged either
	} else if d.r.awaitsRepair(err) {
		return
	}
	d.step(in.message, in.records)
	if d.r.space.refusesAppends.Load() && d.ledger.Last().Index >= in.message.Last.Index {
		d.r.space.refusesAppends.Store(false)
	}
}

func (d *driver) step(m raft.Message, records []ledger.Record) {
	if len(records) > 0 {
		d.takeOutput(nil, nil) // entries that the core created must not be mistaken for these records
	}
	d.entries = d.entries[:0]
	for i := range records {
		rec := &records[i]
		d.entries = append(d.entries, raft.Entry{ID: rec.ID, Kind: rec.Kind, Size: raft.RecordSize(len(rec.Body)),
			Body: rec.Body})
	}
	defer clear(d.entries) // The bodies would keep their frame in memory.
	if err := d.core.Step(m, d.entries); err != nil {
		d.r.Log.Debug("message refused", "err", err, "type", m.Type, "from", m.From)
		d.loss.noteRefused(&m)
		return
	}
	if d.leading && (m.Type == raft.MsgAppendResp || m.Type == raft.MsgHeartbeatResp) {
		d.retention.ages.share(&m)
	}
	if m.Type == raft.MsgHeartbeatResp {
		d.noteDelivery(m.From)
	}
	if m.Type == raft.MsgReadIndex {
		d.lastRead.forwarded++
	}
	if m.Type == raft.MsgTransfer {
		d.noteTransfer(&m)
	}
	if m.Type == raft.MsgAppendResp && !m.Reject {
		d.proposer.noteAck(m.From, m.Last.Index)
	}
	if len(records) > 0 {
		d.takeOutput(records, nil)
	}
}

// takeOutput carries out the core's output: truncate, append, send, and inform the other loops.
// records are those that a peer sent, batch the proposals that were just accepted; entries in the
// output come from one of them or from the core itself. It returns false when the replica has
// stopped; nothing has been sent then.
func (d *driver) takeOutput(records []ledger.Record, batch []*request.Pending) bool {
	if d.r.Failed() {
		return false
	}
	if !d.core.HasOutput() {
		return true
	}
	out := d.core.Output()
	d.writer.noteOutput(&out)
	if out.State != nil {
		d.loss.noteState(*out.State)
	}
	if out.Truncate != 0 {
		d.truncate(out.Truncate)
		if d.r.Failed() {
			return false
		}
	}
	if err := d.append(out.Append, records, batch); err != nil {
		d.r.fail(err)
		return false
	}
	d.writer.sendSynced = append(d.writer.sendSynced, d.trust.withoutVoteRequests(out.SendSynced)...)
	d.publish(&out)
	// The lease is published after the commit index that it goes with, and before messages that may
	// ask another node to lead.
	d.rounds.publishLease()
	d.markTransfers(out.Send)
	d.r.Node.send(d.r, out.Send)
	d.rounds.end(&out)
	if out.Install != nil {
		d.r.Node.snapshots.install(d.r, out.Install.Base)
	}
	d.core.Reuse(&out)
	return true
}

func (d *driver) truncate(from raft.Index) {
	if err := d.ledger.Truncate(from); err != nil {
		d.r.fail(err)
		return
	}
	d.retention.truncate(from)
	d.r.receipts.truncate(from)
	d.r.replay.limit(from - 1)
	d.writer.truncate(from)
}

// append appends entries to the tail and registers the proposals that wait for them.
func (d *driver) append(entries []raft.Entry, records []ledger.Record, batch []*request.Pending) error {
	if len(entries) == 0 {
		return nil
	}
	dated := d.ledger.Tip().Time
	now := d.r.Node.Links.AgreedTime(d.r.Node.Opts.Clock.Wall(), dated)
	d.r.receipts.note(now, dated, entries[len(entries)-1].ID.Index)
	for i := range entries {
		e := &entries[i]
		if e.Kind == raft.KindData {
			d.retention.ages.lastData = e.ID.Index
		}
		if e.Kind == raft.KindTrim {
			if keep, err := raft.DecodeTrim(e.Body); err == nil {
				d.retention.noteTrim(e.ID.Index, keep)
			}
		}
		if records != nil {
			if err := d.ledger.AppendRecord(records[e.ID.Index-records[0].ID.Index]); err != nil {
				return err
			}
			continue
		}
		var err error
		if len(batch) > 0 {
			batch, err = d.proposer.appendEntry(e, now, batch)
		} else {
			_, err = d.ledger.Append(*e, ledger.BodyChecksum(e.Body), now)
		}
		if err != nil {
			return err
		}
	}
	d.proposer.publishWaiters()
	return nil
}

// publish makes commit index, role and configuration visible to the other loops and to users.
func (d *driver) publish(out *raft.Output) {
	if !d.leading && out.Role == raft.Leader {
		d.retention.proposed = d.retention.proposedTrims()
		d.r.space.refusesAppends.Store(false) // it was about another leader's entries
	}
	wasLeading := d.leading
	d.leading = out.Role == raft.Leader
	if d.leading != wasLeading && d.r.raftLoop.stalled {
		d.core.DiskStalled(d.shouldNotLead())
	}
	applied := raft.Index(d.progress.applied.Load())
	if s, changed := d.r.roles.publish(out.Role, out.Term, out.Leader, out.TermStart, applied); changed {
		d.r.notifyRoleChange(s)
	}
	d.lostLeaders.observe(out.Leader, out.Term)
	if wasLeading && !d.leading {
		d.proposer.requeueLeaderAcks()
		clear(d.proposer.forwarders)
		d.proposer.packs = nil
		// This comes after the new role is published, so that an offer that still saw the old one is
		// cancelled, too.
		d.r.Node.snapshots.tell(cancelOffers{d.r})
		if d.r.NoSpace() {
			d.r.Log.Warn("leadership was transferred: there is no space for writes on this node")
		}
	}
	d.noteQuiet(out)
	if out.ConfigurationChanged {
		entry := out.Configuration
		d.r.configuration.Store(&entry)
		d.trust.checkDirectories()
	}
	at := uint64(out.Configuration.ID.Index)
	configurationCommitted := d.progress.commit.Load() < at && uint64(out.Commit) >= at
	wasRemoved := d.r.status.removed.Swap(out.Removed)
	membersChanged := wasRemoved != out.Removed || configurationCommitted || out.ConfigurationChanged
	if membersChanged {
		d.r.Node.Links.Refresh()
	}
	if d.progress.commit.Raise(uint64(out.Commit)) {
		d.retention.takeTrims(out.Commit)
	}
	if membersChanged {
		d.r.Node.events.Changed()
	}
	if wasRemoved != out.Removed {
		d.r.Node.events.RemovalChanged() // A node that has left hears of no further change of the catalog.
	}
	d.members.end(out)
	if out.Removed && !wasRemoved {
		d.proposer.abandonWaiters(out.Commit)
		d.members.abandon(errRemoved)
	}
}
