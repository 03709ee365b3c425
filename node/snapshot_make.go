package node

import (
	"cmp"
	"errors"
	"io"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/cluster/transfer"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/snapshot"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// A snapshot is made in these steps:
//
//  1. The applier begins one when the log has grown enough (maybeSnapshot). It captures the machine's
//     state (statemachine.Image) between two batches, so that the snapshot ends at an entry.
//  2. The snapshots loop writes that state to disk, one chunk per turn (writeNext), or makes a
//     checkpoint instead (snapshot_checkpoint.go).
//  3. It flushes the state machine, too. From then on the replica can start without the log below.
//  4. The owner removes that part of the log, as far as retention allows (freeLog).

// snapshotState is a replica's part in making, sending and installing snapshots. The applier, the
// owner and the snapshots loop share it.
type snapshotState struct {
	identity snapshot.Identity
	ledger   *ledger.Ledger
	log      *slog.Logger
	clock    Clock

	// store holds this replica's snapshots; nil in a log-only group.
	store *snapshot.Store
	// current is the active state machine, nil in a log-only group. While lostState is set it is an
	// empty or outdated one that serves no requests. The applier replaces it, as does the snapshots
	// loop if its state is lost; any goroutine reads it.
	current atomic.Pointer[currentMachine]
	// inProgress: a snapshot is being written. wanted: a full one is needed though none is due.
	inProgress, wanted atomic.Bool
	// dueAt is an entry that the newest snapshot should include (retention_cleanup.go).
	dueAt atomic.Uint64
	// failed: the last attempt has failed. hadCheckpoint: store has held a checkpoint since it was opened.
	failed, hadCheckpoint atomic.Bool
	// peerWaitsUntil is when a peer's last request for a full snapshot expires, a raft.Monotonic, or 0.
	peerWaitsUntil atomic.Int64
	// yields is set for a while after a snapshot has failed for which a peer was waiting. Any goroutine.
	yields atomic.Bool
	// exports counts the calls of Export.NewSnapshot that are waiting.
	exports atomic.Int32
	// notBefore is when the next snapshot may begin after one has failed, a raft.Monotonic, or 0.
	notBefore atomic.Int64
	space     snapshotSpace
	// installing: a snapshot is being installed. The owner sets it, and the loop that ends the
	// installation clears it.
	installing atomic.Bool
	// loading is set while a machine is filled from a snapshot.
	loading  atomic.Pointer[snapshotReport]
	progress snapshotProgress
	// sending is the lowest index of the snapshots in transit to peers, 0 if there is none.
	// Snapshots loop.
	sending atomic.Uint64
	// installed is a state machine that was filled from a snapshot and waits for the applier to switch
	// to it.
	installed atomic.Pointer[installedMachine]
	// lostState is set while the state machine's state is lost, and nil otherwise. It is set when the
	// replica is opened, begins to fetch the retained log or abandons its machine; the applier clears it.
	lostState atomic.Pointer[lostState]
	// last is where the newest snapshot ends, for triggers and retention; nil when there is none. Any
	// goroutine.
	last atomic.Pointer[snapshotEnd]
	// shrinking is set by the applier when the state has shrunk, and cleared by the snapshots loop once
	// a snapshot of it is durable. shrunkAt is where that one ends.
	shrinking atomic.Pointer[shrinkage]
	shrunkAt  atomic.Uint64
}

// currentMachine is a state machine and the place in which it stores its state. The place is
// zero once the machine was abandoned and closed (releaseMachine).
type currentMachine struct {
	machine statemachine.Machine
	place   statemachine.Place
}

// snapshots is the loop that makes, sends, fetches and installs snapshots, a step at a time.
type snapshots struct {
	node    *Node
	loop    *Loop
	offers  *transfer.Offers
	fetches *transfer.Fetches
	repairs repairer

	// due is when the loop has a timer, a raft.Monotonic. Loop to ticker.
	due atomic.Int64

	// events is bounded by what can be in progress: a few for each group and peer, and the frames of
	// the fetch windows.
	events mailbox[func()]
	// queuedCopies counts the events that read the log for a peer (copy.go). Any goroutine.
	queuedCopies atomic.Int32

	// Snapshots loop only from here on.
	inProgress []*snapshotInProgress
	// installations are the state machines that are being filled from snapshots.
	installations []*installation
	// lostMachines are the replicas that have lost their state machine's state.
	lostMachines []*lostMachine
	// sentSnapshots are those in transit or just delivered, in the order of sending.
	sentSnapshots []sentSnapshot
	// delayedReports are failures of which the cores are not told yet.
	delayedReports []delayedReport
	// nextSend and nextFetch are when the transfers want the next turn; 0 for never.
	nextSend, nextFetch raft.Monotonic
	// closing: nothing new is begun.
	closing bool
}

// failurePause is the delay before a core is told of a failed snapshot, transfer or installation.
// Otherwise it would ask again at the next heartbeat, and each attempt may read or write all of the
// state.
const failurePause = time.Second

// delayedReport is a notification, such as a failure, that an owner receives after a delay.
type delayedReport struct {
	replica *replica
	until   raft.Monotonic
	// sendFailed: a snapshot could not be sent.
	sendFailed bool
	tell       func(*driver)
}

// snapshotInProgress is a snapshot that is being written, a stretch at a time.
type snapshotInProgress struct {
	replica *replica
	machine statemachine.Machine
	image   statemachine.Image
	writer  *snapshot.Writer
	// made is set once the snapshot is durable. Then the state machine has to be flushed.
	made *snapshot.Meta
	// bytes is how much of the present stretch is written, and spent how long that took. Nothing is
	// written before resume.
	bytes  int
	spent  time.Duration
	resume raft.Monotonic
	// pace is where the log ended when the snapshot began, plus the bytes of the snapshot that were
	// written since. If the log now ends beyond that, it grows faster than the snapshot is written.
	pace uint64
	// index is the last entry in the snapshot. forExport means that an export was waiting when it began.
	index     raft.Index
	forExport bool
	// nodeApplied is Node.appliedBytes at the start of the current stretch, if an export was waiting then.
	nodeApplied uint64
}

// A snapshot is written in stretches of stretchBytes, and after each the loop pauses for
// pauseFactor times as long as it took: written at full speed, a snapshot delays the log's flushes,
// for which callers wait. A snapshot of a state machine in memory doesn't pause while the log grows
// faster than it is written, as all that the machine has replaced meanwhile stays in memory. One for
// which an export waits pauses only after a stretch during which the node had writes.
const (
	stretchBytes = 1 << 20
	pauseFactor  = 3
)

func newSnapshots(n *Node) *snapshots {
	m := &snapshots{node: n, repairs: repairer{node: n}}
	m.offers = transfer.NewOffers(
		transfer.OffersOptions{Boot: n.boot, BytesPerSecond: uint64(n.opts.ImageBytesPerSecond), Busy: m.busy})
	m.fetches = transfer.NewFetches(transfer.FetchesOptions{Links: m}, m.fetchTarget)
	m.loop = n.newLoop("images", fillStep, m.turn)
	return m
}

// runOnLoop runs f on the snapshots loop, asynchronously. Any goroutine.
func (m *snapshots) runOnLoop(f func()) {
	m.events.push(f)
	m.loop.notify()
}

// turn takes in events, continues each snapshot that is being made or installed, and sends what is
// due.
func (m *snapshots) turn() (more bool) {
	m.takeEvents()
	m.inProgress = slices.DeleteFunc(m.inProgress, func(k *snapshotInProgress) bool {
		defer m.loop.step()
		return !m.writeNext(k)
	})
	m.continueInstallations()
	now := m.node.opts.Clock.Monotonic()
	m.sendDelayedReports(now)
	m.releaseKeptLog(now)
	repairing := m.repairs.turn(now)
	m.requestLostStates(now)
	again := m.runTransfers(now)
	m.due.Store(int64(m.nextDue()))
	busy := slices.ContainsFunc(m.inProgress, func(k *snapshotInProgress) bool { return !k.pausing(now) })
	return busy || len(m.installations) > 0 || again || repairing
}

// nextDue returns when the loop's next timer is due.
func (m *snapshots) nextDue() raft.Monotonic {
	if len(m.lostMachines) > 0 {
		return 0 // at the next tick
	}
	at := m.repairs.due()
	for _, wake := range []raft.Monotonic{m.nextSend, m.nextFetch} {
		if wake != 0 {
			at = min(at, wake)
		}
	}
	for _, k := range m.inProgress {
		at = min(at, k.resume)
	}
	for _, d := range m.delayedReports {
		at = min(at, d.until)
	}
	for i := range m.sentSnapshots {
		if until := m.sentSnapshots[i].until; until != 0 {
			at = min(at, until)
		}
	}
	return at
}

// tick wakes the loop when something is due. Ticker.
func (m *snapshots) tick(now raft.Monotonic) {
	if int64(now) >= m.due.Load() {
		m.loop.notify()
	}
}

// takeEvents runs the functions that other goroutines have queued, and reports whether there were
// any.
func (m *snapshots) takeEvents() bool {
	events := m.events.take()
	defer clear(events) // they may hold chunks of snapshots
	for _, f := range events {
		f()
		m.loop.step()
	}
	return len(events) > 0
}

// reportLater tells a core of a failure after a pause. sendFailed: a snapshot could not be sent.
func (m *snapshots) reportLater(r *replica, sendFailed bool, tell func(*driver)) {
	m.delayedReports = append(m.delayedReports,
		delayedReport{r, m.node.opts.Clock.Monotonic().Add(failurePause), sendFailed, tell})
}

// sendDelayedReports tells the cores whose pause is over.
func (m *snapshots) sendDelayedReports(now raft.Monotonic) {
	m.delayedReports = slices.DeleteFunc(m.delayedReports, func(d delayedReport) bool {
		if now < d.until {
			return false
		}
		d.replica.runOnOwner(d.tell)
		return true
	})
}

// runTransfers sends and receives what the transfers in progress need.
func (m *snapshots) runTransfers(now raft.Monotonic) (more bool) {
	out := m.offers.Turn(now)
	for _, s := range out.Sent {
		m.sent(s)
	}
	in := m.fetches.Turn(now)
	for _, a := range in.Arrived {
		m.arrived(a)
	}
	for _, f := range in.Failed {
		m.node.opts.Logger.Warn("a snapshot transfer from a peer failed", "peer", f.From, "image", f.Meta, "err", f.Err)
	}
	for _, f := range append(out.Frames, in.Frames...) {
		m.send(f)
	}
	m.nextSend, m.nextFetch = out.Wake, in.Wake
	return (len(out.Frames) > 0 && out.Wake != 0 && out.Wake <= now) || (in.Wake != 0 && in.Wake <= now)
}

// fetchTarget returns where a group's received snapshots are stored.
func (m *snapshots) fetchTarget(group raft.GroupID) (transfer.Target, bool) {
	r := m.node.replica(group)
	if r == nil || r.failed() || r.life.dormant.Load() {
		return transfer.Target{}, false
	}
	return transfer.Target{Identity: r.snapshots.identity, Store: r.snapshots.store}, true
}

// receive hands a peer's frame to the sending or receiving side. Receiver.
func (m *snapshots) receive(from raft.NodeID, head, body []byte) {
	m.runOnLoop(func() {
		now := m.node.opts.Clock.Monotonic()
		group, minIndex, asked, err := transfer.Asked(head)
		switch {
		case asked && err == nil:
			m.handleStateRequest(from, group, minIndex)
		case asked:
		case transfer.ForOffers(head):
			err = m.offers.Handle(now, from, head)
		default:
			err = m.fetches.Handle(now, from, head, body)
		}
		if err != nil {
			m.node.opts.Logger.Warn("dropped a malformed snapshot frame", "peer", from, "err", err)
		}
	})
}

// disconnected cancels transfers to and from a peer. Any goroutine.
func (m *snapshots) disconnected(peer raft.NodeID) {
	m.runOnLoop(func() {
		m.offers.Unreachable(peer)
		m.fetches.Unreachable(peer)
	})
}

// arrived tells the core of a snapshot that is complete, or of a base.
func (m *snapshots) arrived(a transfer.Arrival) {
	r := m.node.replica(a.Group)
	if r == nil || r.closing.requested.Load() {
		return
	}
	r.snapshots.progress.leaderUntil.Store(0)
	if a.Meta.Base.Format > m.node.opts.Format {
		r.log.Error("refusing a snapshot", "err", m.node.newerFormat(a.Meta.Base.Format), "from", a.From)
		return
	}
	if r.snapshots.store != nil && m.restoreLostState(r, a.Meta) {
		return
	}
	// A leader that joined does not know the members at the start of its log, so no log can begin
	// there. Such a leader has trimmed nothing, and replicates whatever this replica lacks.
	if a.LogBase != nil && len(a.LogBase.Configuration.Members) == 0 {
		return
	}
	image := &raft.SnapshotMeta{Base: *cmp.Or(a.LogBase, &a.Meta.Base)}
	message := raft.Message{Type: raft.MsgSnapshot, From: a.From, To: m.node.ID(), Term: a.Term, Image: image}
	if r.inbox.push(inbound{message: message}) {
		r.owner.work.add(r)
	}
}

// pausing reports whether writing is paused now. There is no pause while another loop waits for the
// snapshot, or while the snapshot of an in-memory machine is written more slowly than the log
// grows. There is always a pause after a failed flush of the state machine.
func (k *snapshotInProgress) pausing(now raft.Monotonic) bool {
	// An in-memory state machine has nothing durable.
	slow := k.machine.Durable() == 0 && k.replica.progress.appliedEnd.load() > k.pace
	awaited := k.replica.wantsSnapshot() || k.replica.apply.blocked.Load()
	return k.resume != 0 && now < k.resume && (k.made != nil || (!slow && !awaited))
}

// wrote counts a chunk, and ends the stretch if it is long enough.
func (k *snapshotInProgress) wrote(bytes int, began, now raft.Monotonic) {
	k.bytes += bytes
	k.spent += now.Sub(began)
	k.pace += uint64(bytes)
	k.replica.snapshots.space.written += int64(bytes)
	k.replica.snapshots.progress.written.Add(uint64(bytes))
	if k.bytes >= stretchBytes {
		if k.replica.snapshots.exports.Load() == 0 || k.nodeApplied != k.replica.node.appliedBytes() {
			k.resume = now.Add(pauseFactor * k.spent)
		}
		k.bytes, k.spent = 0, 0
	}
}

// writeNext writes the next chunk of a snapshot, or finishes it, and reports whether there is more
// to do.
func (m *snapshots) writeNext(k *snapshotInProgress) (more bool) {
	clock := m.node.opts.Clock
	began := clock.Monotonic()
	if k.outdated() {
		k.replica.snapshots.wanted.Store(true)
		m.endWriting(k)
		return false
	}
	if k.pausing(began) {
		return true
	}
	if k.made == nil {
		if k.bytes == 0 && k.replica.snapshots.exports.Load() > 0 {
			k.nodeApplied = m.node.appliedBytes()
		}
		chunk, err := k.image.Next()
		if err == nil {
			if err = k.writer.Chunk(chunk); err == nil {
				k.wrote(len(chunk), began, clock.Monotonic())
				return true
			}
		}
		if err == io.EOF {
			err = m.commit(k)
		}
		if err != nil {
			k.replica.repairEngine(err)
			k.replica.snapshots.noteFailure(err)
			k.replica.snapshots.space.noteFailure(err, clock.Monotonic())
			m.endWriting(k)
			return false
		}
	}
	err := k.machine.Flush()
	if errors.Is(err, statemachine.ErrFailed) && !k.replica.repairEngine(err) {
		k.replica.fail(err)
	}
	if err != nil && !k.replica.failed() {
		k.replica.log.Error("the machine could not be made durable; the log is kept", "err", err)
		k.resume = clock.Monotonic().Add(failurePause)
		return true // no other snapshot is made meanwhile, as each would take more of a full disk
	}
	if err == nil {
		m.snapshotDurable(k)
	}
	m.endWriting(k)
	return false
}

// endWriting releases the source of a snapshot, and lets the next one begin.
func (m *snapshots) endWriting(k *snapshotInProgress) {
	k.release()
	if k.made == nil && !m.closing {
		m.yieldForPeer(k.replica)
	}
	k.replica.snapshots.inProgress.Store(false)
	k.replica.snapshots.progress.written.Store(0)
	k.replica.snapshots.progress.waiting.Store(nil) // A peer that still waits asks again.
	m.node.applier.work.add(k.replica)
}

// release aborts the snapshot unless it is complete, and closes its source.
func (k *snapshotInProgress) release() {
	if k.writer != nil {
		k.writer.Abort()
	}
	if k.image == nil {
		return
	}
	if err := k.image.Close(); err != nil {
		k.replica.log.Error("closing the source of a snapshot", "err", err)
	}
	k.image = nil
}

// commit makes the snapshot durable. Older ones may be removed then.
func (m *snapshots) commit(k *snapshotInProgress) error {
	meta, err := k.writer.Commit()
	if err != nil {
		return err
	}
	m.stored(k, meta)
	return nil
}

// stored records that the snapshot is in the replica's store.
func (m *snapshots) stored(k *snapshotInProgress, meta snapshot.Meta) {
	k.made = &meta
	k.release()
	k.replica.snapshots.failed.Store(false)
	m.removeOldSnapshots(k.replica, meta.Base)
}

// removeOldSnapshots removes the snapshots that are no longer needed, now that one ends at b. A
// received snapshot that isn't installed yet can't replace those from which this replica could
// restart.
func (m *snapshots) removeOldSnapshots(r *replica, b raft.Base) {
	if err := r.snapshots.store.Retain(r.keepSnapshots(), max(b.ID.Index, r.snapshots.newest().index)); err != nil {
		r.log.Warn("removing old snapshots", "err", err)
	}
}

// snapshotDurable lets the log below a snapshot be removed: snapshot and state machine are durable.
func (m *snapshots) snapshotDurable(k *snapshotInProgress) {
	r, base := k.replica, k.made.Base
	r.snapshots.note(base)
	if k.made.Checkpoint {
		m.removeLargeSnapshots(r)
	} else {
		r.snapshots.wanted.Store(false)
		r.snapshots.space = snapshotSpace{}
	}
	for i := range m.delayedReports { // the cores that wait for a snapshot are told at once
		if d := &m.delayedReports[i]; d.sendFailed && d.replica == r {
			d.until = 0
		}
	}
	r.machines.removeDamagedSnapshots()
	m.returnSpace(r, base.ID.Index)
	m.node.reportSnapshot(r.opts.ID, SnapshotMade, base.ID.Index)
	r.runOnOwner(func(d *driver) { d.retention.freeLog() })
}

// noteFailure logs a failed snapshot and delays the next one, which is still due. Applier,
// snapshots loop.
func (s *snapshotState) noteFailure(err error) {
	s.log.Error("a snapshot could not be made; the log is kept", "err", err)
	s.postpone()
}

// postpone is noteFailure without the log message.
func (s *snapshotState) postpone() {
	s.failed.Store(true)
	s.notBefore.Store(int64(s.clock.Monotonic().Add(failurePause)))
}

func (s *applyState) beginSnapshot(base raft.Base, mayCheckpoint bool) error {
	machine := s.machine
	image, err := machine.Image()
	if err != nil {
		return err
	}
	s.snapshots.inProgress.Store(true)
	s.r.node.snapshots.runOnLoop(func() {
		s.r.node.snapshots.startWriting(machine, image, base, s.r, mayCheckpoint)
	})
	return nil
}

// startWriting begins to write a snapshot of a state machine.
func (m *snapshots) startWriting(
	machine statemachine.Machine, image statemachine.Image, base raft.Base, r *replica, mayCheckpoint bool,
) {
	k := &snapshotInProgress{replica: r, machine: machine, image: image, pace: uint64(base.Position)}
	k.index, k.forExport = base.ID.Index, r.snapshots.exports.Load() > 0
	if m.closing {
		m.endWriting(k)
		return
	}
	if r.relieving() {
		m.removeOldSnapshots(r, raft.Base{})
	}
	if mayCheckpoint && m.checkpoint(k) {
		m.inProgress = append(m.inProgress, k)
		return
	}
	if !r.snapshots.space.admit(r, mayCheckpoint) {
		r.snapshots.postpone()
		m.endWriting(k)
		return
	}
	var err error
	if k.writer, err = r.snapshots.store.Create(base); err != nil {
		r.snapshots.noteFailure(err)
		m.endWriting(k)
		return
	}
	m.inProgress = append(m.inProgress, k)
}

// close ends all work in progress, including the requests from other loops' last turns. Every loop
// has ended.
func (m *snapshots) close() {
	m.closing = true
	for m.takeEvents() {
		continue
	}
	for _, k := range m.inProgress {
		k.release()
	}
	for _, f := range m.installations {
		f.stop()
	}
	m.offers.Close()
	m.fetches.Close()
}
