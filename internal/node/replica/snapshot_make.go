package replica

import (
	"errors"
	"io"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/node/loop"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node/model"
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
//  3. It flushes the state machine, unless that is durable up to the snapshot. From then on the replica
//     can start without the log below.
//  4. The Raft loop removes that part of the log, as far as retention allows (freeLog).

// snapshotState is a replica's part in making, sending and installing snapshots. The applier, the
// Raft loop and the snapshots loop share it.
type snapshotState struct {
	identity snapshot.Identity
	ledger   *ledger.Ledger
	log      *slog.Logger
	clock    model.Clock

	// store holds this replica's snapshots; nil in a log-only group.
	store *snapshot.Store
	// current is the active state machine, nil in a log-only group. While lostState is set it is an
	// empty or outdated one that serves no requests. The applier replaces it, as does the snapshots
	// loop if its state is lost; any goroutine reads it.
	current atomic.Pointer[currentMachine]
	// inProgress: a snapshot is being written. wanted: a full one is needed though none is due.
	inProgress, wanted atomic.Bool
	// dueAt is an entry that the newest snapshot should include (dueEarly). Any goroutine.
	dueAt loop.Watermark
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
	// installing: a snapshot is being installed. The Raft loop sets it, and the loop that ends the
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

// snapshotInProgress is a snapshot that is being written, a stretch at a time.
type snapshotInProgress struct {
	replica *Replica
	machine statemachine.Machine
	source  statemachine.Image
	writer  *snapshot.Writer
	// made is set once the snapshot is durable. Then the state machine has to be durable up to there, too.
	made *snapshot.Meta
	// bytes is how much of the present stretch is written, and spent how long that took. Nothing is
	// written before resume.
	bytes  int
	spent  time.Duration
	resume raft.Monotonic
	// pace is where the log ended when the snapshot began, plus the bytes of the snapshot that were
	// written since. If the log now ends beyond that, it grows faster than the snapshot is written.
	pace uint64
	// begun is the last entry that was applied when the snapshot began. Only a checkpoint can end at another.
	begun raft.Base
	// forExport means that an export was waiting when it began.
	forExport bool
	// nodeApplied is Runtime.appliedBytes at the start of the current stretch, if an export was waiting then.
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

// pausing reports whether writing is paused now. There is no pause while another loop waits for the
// snapshot, or while the snapshot of an in-memory machine is written more slowly than the log
// grows. There is always a pause after a failed flush of the state machine.
func (k *snapshotInProgress) pausing(now raft.Monotonic) bool {
	// An in-memory state machine has nothing durable.
	slow := k.machine.Durable() == 0 && k.replica.progress.appliedEnd.Load() > k.pace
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
		if k.replica.snapshots.exports.Load() == 0 || k.nodeApplied != k.replica.Node.appliedBytes() {
			k.resume = now.Add(pauseFactor * k.spent)
		}
		k.bytes, k.spent = 0, 0
	}
}

// writeNext writes the next chunk of a snapshot, or finishes it, and reports whether there is more
// to do.
func (m *snapshots) writeNext(k *snapshotInProgress) (more bool) {
	clock := m.node.Opts.Clock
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
		chunk, err := k.source.Next()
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
			k.replica.snapshotFailed(err)
			k.replica.snapshots.space.noteFailure(err, clock.Monotonic())
			m.endWriting(k)
			return false
		}
	}
	err := flushUpTo(k.machine, k.made.Base.ID.Index)
	if errors.Is(err, statemachine.ErrFailed) && !k.replica.repairEngine(err) {
		k.replica.fail(err)
	}
	if err != nil && !k.replica.Failed() {
		k.replica.Log.Error("the machine could not be made durable; the log is kept", "err", err)
		k.resume = clock.Monotonic().Add(failurePause)
		return true // no other snapshot is made meanwhile, as each would take more of a full disk
	}
	if err == nil {
		m.snapshotDurable(k)
	}
	m.endWriting(k)
	return false
}

// flushUpTo makes a machine durable up to an entry that it has applied. It avoids a flush if it can, because that
// would also write the later entries, which a machine may be holding back until their history has expired.
func flushUpTo(machine statemachine.Machine, index raft.Index) error {
	if machine.Durable() >= index {
		return nil
	}
	return machine.Flush()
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
	if k.source == nil {
		return
	}
	if err := k.source.Close(); err != nil {
		k.replica.Log.Error("closing the source of a snapshot", "err", err)
	}
	k.source = nil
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
func (m *snapshots) removeOldSnapshots(r *Replica, b raft.Base) {
	if err := r.snapshots.store.Retain(r.keepSnapshots(), max(b.ID.Index, r.snapshots.newest().index)); err != nil {
		r.Log.Warn("removing old snapshots", "err", err)
	}
}

// snapshotDurable lets the log below a snapshot be removed: snapshot and state machine are durable.
func (m *snapshots) snapshotDurable(k *snapshotInProgress) {
	r, base := k.replica, k.made.Base
	r.snapshots.note(base, k.begun)
	if k.made.Checkpoint {
		m.removeLargeSnapshots(r)
	} else {
		r.snapshots.wanted.Store(false)
		r.snapshots.space = snapshotSpace{}
	}
	for i := range m.delayedReports { // the cores that wait for a snapshot are told at once
		d := &m.delayedReports[i]
		// Only a failure to send is delayed.
		if _, sendFailed := d.message.(snapshotSent); sendFailed && d.replica == r {
			d.until = 0
		}
	}
	r.machines.removeDamagedSnapshots()
	m.returnSpace(r, base.ID.Index)
	m.node.ReportSnapshot(r.opts.ID, model.SnapshotMade, base.ID.Index)
	r.tell(freeLog{})
}

// snapshotFailed logs a failed snapshot and delays the next one, which is still due. Applier,
// snapshots loop.
func (r *Replica) snapshotFailed(err error) {
	interrupted := errors.Is(err, statemachine.ErrClosed) && r.Node.Stopping() // See statemachine.Stopper.
	if !interrupted {
		r.snapshots.log.Error("a snapshot could not be made; the log is kept", "err", err)
	}
	r.snapshots.postpone()
}

// postpone is snapshotFailed without the log message.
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
	s.r.Node.snapshots.tell(writeSnapshot{s.r, machine, image, base, mayCheckpoint})
	return nil
}

// startWriting begins to write a snapshot of a state machine.
func (m *snapshots) startWriting(
	machine statemachine.Machine, image statemachine.Image, base raft.Base, r *Replica, mayCheckpoint bool,
) {
	k := &snapshotInProgress{replica: r, machine: machine, source: image, begun: base, pace: uint64(base.Position)}
	k.forExport = r.snapshots.exports.Load() > 0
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
		r.snapshotFailed(err)
		m.endWriting(k)
		return
	}
	m.inProgress = append(m.inProgress, k)
}
