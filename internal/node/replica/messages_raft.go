package replica

import (
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// Messages to the Raft loop about peers.
type (
	// peerUnreachable says that the messages in flight to and from a peer are lost.
	peerUnreachable struct{ peer raft.NodeID }
	// appendLost says that an append was not sent.
	appendLost struct{ peer raft.NodeID }
	// peerDead says that a node is dead. A quiet follower then looks for another leader if it was on that node, and a
	// quiet leader checks whether it still has a quorum.
	peerDead struct{ peer raft.NodeID }
	// entryUnreadable says that the disk has lost an entry, at or below last, that a peer needs.
	entryUnreadable struct {
		peer   raft.NodeID
		damage *ledger.CorruptionError
		last   raft.Index
	}
	// shareLearners has a leader report the learners that lack entries.
	shareLearners struct{ members raft.Configuration }
	// wakeCore ends a quiet group's rest.
	wakeCore struct{}
)

func (m peerUnreachable) handle(d *driver) {
	if !d.r.Failed() {
		d.core.Unreachable(m.peer)
	}
}

func (m appendLost) handle(d *driver) {
	// A replica that no longer leads would consider its own leader unreachable, and start an election.
	if d.leading && !d.r.Failed() {
		d.core.Unreachable(m.peer)
	}
}

func (m peerDead) handle(d *driver)        { d.notePeerDead(m.peer) }
func (m entryUnreadable) handle(d *driver) { d.reportUnreadable(m.peer, m.damage, m.last) }
func (m shareLearners) handle(d *driver)   { d.shareLearners(m.members) }

func (wakeCore) handle(d *driver) {
	if !d.r.Failed() {
		d.r.wakeQueued.Store(false)
		d.core.Wake()
	}
}

// Messages to the Raft loop about leadership.
type (
	// fitnessChanged says that a reason for which another node should lead may have begun or ended.
	fitnessChanged struct{}
	// declineChanged is fitnessChanged for a replica that has not stopped.
	declineChanged struct{}
	// stopLeading makes the core hand over and stay a follower.
	stopLeading struct{}
	// startTransfer begins the transfer of leadership that an operator has asked for. It is also a question.
	startTransfer struct{ to raft.NodeID }
	// transferIfCaughtUp has the leader of a term hand over to a peer that has the entry target.
	transferIfCaughtUp struct {
		to     raft.NodeID
		term   raft.Term
		target raft.Index
	}
	// resignToClose is the question that makes a leader resign, because its node closes.
	resignToClose struct{}
	// beginTenure is the question whether a tenure may begin, and endTenure ends it.
	beginTenure struct{ tenure *Tenure }
	endTenure   struct{ tenure *Tenure }
)

func (m beginTenure) answer(d *driver) (bool, error) { return d.beginTenure(m.tenure), nil }

func (m endTenure) handle(d *driver) {
	if d.tenure.current == m.tenure {
		d.tenure = tenureHold{}
	}
}

func (fitnessChanged) handle(d *driver) { d.reportDisk() }

func (declineChanged) handle(d *driver) {
	if !d.r.Failed() {
		d.reportDisk()
	}
}

func (stopLeading) handle(d *driver) {
	if !d.r.Failed() {
		d.core.DiskStalled(true)
	}
}

func (m startTransfer) answer(d *driver) (struct{}, error) {
	return struct{}{}, d.transferOnRequest(m.to)
}

func (m startTransfer) handle(d *driver) {
	if d.r.Failed() {
		return
	}
	if err := d.transferOnRequest(m.to); err != nil {
		d.r.Log.Warn("leadership is not transferred", "to", m.to, "err", err)
	}
}

func (m transferIfCaughtUp) handle(d *driver) { d.transferIfCaughtUp(m.to, m.term, m.target) }

func (resignToClose) answer(d *driver) (struct{}, error) {
	d.r.failWaiters(config.ErrClosed) // first, so that callers get ErrClosed and not a NotLeaderError
	d.rounds.abandon()
	return struct{}{}, d.resign("the node closes")
}

// Messages to the Raft loop from callers. Those with a Pending are also questions: a refusal is then the answer, and
// does not complete the Pending.
type (
	// coreStatus is the question for the core's state.
	coreStatus struct{}
	// raiseFormat proposes an entry format.
	raiseFormat struct {
		p  *request.Pending
		to uint32
	}
	// proposeTrim proposes that the log begins at first.
	proposeTrim struct {
		p     *request.Pending
		first raft.Index
	}
	// changeMembers begins a membership change.
	changeMembers struct{ request *changeRequest }
	// startPlan begins the membership change that a plan chooses.
	startPlan struct{ plan ChangePlan }
	// releaseUnapplied ends the wait of a follower's proposals, as its machine applies nothing.
	releaseUnapplied struct{}
)

func (coreStatus) answer(d *driver) (raft.Status, error) { return d.core.Status(), nil }

func (m raiseFormat) answer(d *driver) (struct{}, error) {
	return struct{}{}, d.format.raise(m.p, m.to)
}

func (m raiseFormat) handle(d *driver) {
	if _, err := m.answer(d); err != nil {
		m.p.Complete(model.Proposed{}, err)
	}
}

func (m proposeTrim) answer(d *driver) (struct{}, error) {
	return struct{}{}, d.proposeTrim(m.p, m.first)
}

func (m proposeTrim) handle(d *driver) {
	if _, err := m.answer(d); err != nil {
		m.p.Complete(model.Proposed{}, err)
	}
}

func (m changeMembers) handle(d *driver) {
	if err := d.members.begin(m.request); err != nil {
		m.request.finish(changeOutcome{err: err})
	}
}

func (m startPlan) handle(d *driver) { d.startPlan(m.plan) }

func (releaseUnapplied) handle(d *driver) {
	if d.leading {
		return
	}
	for _, w := range d.r.waiting.TakeAbove(raft.Index(d.progress.applied.Load())) {
		w.Pending.Complete(d.r.outcome(w, errMachineStuck))
	}
}

// Messages to the Raft loop about the replica's life.
type (
	// forgetVotes makes the replica ask all voters what it has missed.
	forgetVotes struct{}
	// setVoteFloor sets the vote floor of a dormant replica.
	setVoteFloor struct{ floor raft.EntryID }
	// firstMembersWritten says that the group's first members are durable.
	firstMembersWritten struct{ first raft.Configuration }
	// replaceCore makes an empty replica continue with another core, and then counts down remaining.
	replaceCore struct {
		core      *raft.Core
		remaining *atomic.Int64
	}
	// awaitIdle closes done once the Raft loop has begun a new turn, and the syncer has finished with the replica.
	awaitIdle struct {
		done    chan<- struct{}
		newTurn bool
	}
	// backupLoaded makes the replica continue from the log and the state of a backup.
	backupLoaded struct {
		core *raft.Core
		at   raft.Restart
		ages string
	}
	// raiseDueFormat has a quiet leader try again to raise its format.
	raiseDueFormat struct{}
	// runMaintainer calls one Maintainer, and runMaintainers all of them.
	runMaintainer  struct{ slot int }
	runMaintainers struct{}
)

func (forgetVotes) handle(d *driver)    { d.loss.inherited = true }
func (m setVoteFloor) handle(d *driver) { d.loss.beginAt(m.floor) }

func (m firstMembersWritten) handle(d *driver) {
	if !d.r.Failed() {
		d.core.SetFirstMembers(m.first)
	}
}

func (m replaceCore) handle(d *driver) {
	d.restart(m.core)
	m.remaining.Add(-1)
}

func (m awaitIdle) handle(d *driver) {
	if !m.newTurn { // This turn may have begun before the message was sent.
		d.r.tell(awaitIdle{done: m.done, newTurn: true})
		return
	}
	d.r.writes.RunJob(func() error {
		close(m.done)
		return nil
	})
}

func (m *backupLoaded) handle(d *driver) {
	d.restart(m.core)
	d.writer.unsynced = nil
	d.r.life.loading.Store(false)
	d.r.adoptLog(&m.at)
	d.retention.ages.load()
	d.retention.ages.inherit([]byte(m.ages))
}

func (raiseDueFormat) handle(d *driver)  { d.format.raiseIfDue() }
func (m runMaintainer) handle(d *driver) { d.maintenance[m.slot].run() }

func (runMaintainers) handle(d *driver) {
	for i := range d.maintenance {
		d.maintenance[i].run()
	}
}
