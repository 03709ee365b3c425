package replica

import (
	"time"

	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// Messages to the Raft loop that start retention's work.
type (
	// retentionChanged says that Replica.liveOpts has new settings.
	retentionChanged struct{}
	// applyRetention applies the retention rules to a quiet leader's log.
	applyRetention struct{}
	// freeLog says that more of the log may be removable.
	freeLog struct{}
	// takeCommittedTrims carries out the committed trims that a new core has found in the log.
	takeCommittedTrims struct{}
	// diskCrowded says that the disk is too full for the log to keep its size.
	diskCrowded struct{ use diskUse }
	// adoptAges passes the inherited ages of entries to a new Maintainer.
	adoptAges struct{}
	// agesLost says that the entries' ages have not reached a peer.
	agesLost struct{ peer raft.NodeID }
)

func (retentionChanged) handle(d *driver) {
	// The Raft loop keeps its own pointer, so that no decision mixes old and new values.
	live := d.r.liveOpts.Load()
	d.retention.opts, d.retention.ages.opts = live, live
	if !d.r.Failed() {
		d.retention.apply()
	}
}

func (applyRetention) handle(d *driver) { d.retention.apply() }
func (freeLog) handle(d *driver)        { d.retention.freeLog() }
func (takeCommittedTrims) handle(d *driver) {
	d.retention.takeTrims(raft.Index(d.progress.commit.Load()))
}
func (m diskCrowded) handle(d *driver) { d.retention.proposeTrim(m.use) }
func (adoptAges) handle(d *driver)     { d.retention.ages.adopt() }
func (m agesLost) handle(d *driver)    { delete(d.retention.ages.sentIn, m.peer) }

// Messages to the Raft loop with the results of work that retention or a repair has given to other loops.
type (
	// headTrimmed ends the syncer's job for retention.trimHead. noSpace says that it has to be retried.
	headTrimmed struct {
		base           raft.Base
		moved, noSpace bool
	}
	// damageTrimmed says that the syncer has removed damaged entries, and that the log now begins at base.
	damageTrimmed struct{ base raft.Base }
	// oldEntriesFound answers findOldEntries.
	oldEntriesFound struct{ old oldEntries }
	// movePrepared answers prepareMove.
	movePrepared struct {
		entry    []byte
		checksum uint64
		wait     time.Duration
		err      error
	}
	// swept answers sweep.
	swept struct {
		entry []byte
		err   error
	}
)

func (m headTrimmed) handle(d *driver) { d.retention.finishTrim(m) }

func (m damageTrimmed) handle(d *driver) {
	if !d.r.Failed() {
		d.core.Compacted(m.base)
		d.progress.removed.Raise(uint64(m.base.ID.Index))
	}
}

func (m oldEntriesFound) handle(d *driver) { d.retention.cleanup.finishLookUp(m.old) }
func (m movePrepared) handle(d *driver)    { d.retention.moves.finishStep(m) }
func (m swept) handle(d *driver)           { d.retention.sweeps.finish(m.entry, m.err) }

// Messages to the Raft loop about snapshots.
type (
	// snapshotSent says whether a peer has received the snapshot that ends at an entry.
	snapshotSent struct {
		peer raft.NodeID
		at   raft.EntryID
		ok   bool
	}
	// snapshotInstalled says that the log and the machine have been replaced, and installFailed that they are
	// unchanged.
	snapshotInstalled struct{ base raft.Base }
	installFailed     struct{ base raft.Base }
	// stateRestored says that a machine has got its lost state back from a snapshot.
	stateRestored struct{ at raft.Index }
	// yieldEnded says that a replica which could not make a peer's snapshot may lead again.
	yieldEnded struct{}
	// sizeCheckDue is the timer of applyState.watchSize, and largeSnapshotsDue that of snapshots.removeLargeSnapshots.
	sizeCheckDue      struct{}
	largeSnapshotsDue struct{}
	// beginExport is the question that moves an export's hold to the log's base. Only the Raft loop starts trims, so
	// none can begin in between.
	beginExport struct{ hold *LogHold }
)

func (m snapshotSent) handle(d *driver)      { d.core.SnapshotSent(m.peer, m.at, m.ok) }
func (m snapshotInstalled) handle(d *driver) { d.installed(m.base) }
func (m installFailed) handle(d *driver)     { d.core.Installed(m.base, false) }
func (m stateRestored) handle(d *driver) {
	d.r.Node.ReportSnapshot(d.r.opts.ID, model.SnapshotInstalled, m.at)
}
func (largeSnapshotsDue) handle(d *driver) { d.r.Node.snapshots.tell(removeLargeSnapshots{d.r}) }

func (yieldEnded) handle(d *driver) {
	d.r.snapshots.yields.Store(false)
	d.reportDisk()
}

func (sizeCheckDue) handle(d *driver) {
	d.r.apply.size.due.Store(true)
	d.r.Node.applier.work.add(d.r)
}

// exportStart is the answer to beginExport. If a trim is under way, the export has to ask again.
type exportStart struct {
	trimming bool
	ages     string
}

func (m beginExport) answer(d *driver) (exportStart, error) {
	start := exportStart{trimming: d.retention.running, ages: string(d.retention.ages.export())}
	m.hold.after.Store(uint64(d.ledger.BaseID().Index))
	return start, nil
}
