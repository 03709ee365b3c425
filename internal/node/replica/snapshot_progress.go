package replica

import (
	"encoding/binary"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// A replica that needs a large snapshot waits through three steps: the leader writes the snapshot,
// and the replica receives and then loads it. Only the node that does a step knows how far it is, so
// that node tells the other one, and both log it. The leader passes it on (copy_progress.go).

const (
	// kindProgress is the kind of frame that carries a snapshotReport.
	kindProgress  uint8 = 7
	progressBytes       = 8 + 1 + 4 + 8 + 8
	// progressInterval is the time between two reports. Every logEveryReports-th one is logged.
	progressInterval = time.Second
	logEveryReports  = 5
	// reportLasts is how long a leader's report counts, since nothing announces a failed snapshot.
	reportLasts = 5 * time.Second
)

// snapshotStep is a step of the wait for a snapshot. The values are part of the peer protocol.
type snapshotStep uint8

const (
	stepNone snapshotStep = iota
	stepWriting
	stepReceiving
	stepLoading
)

// stepPhrases describes each step, for the node that does it and for the other one.
var stepPhrases = [...]struct{ own, peers string }{
	stepWriting:   {"writing a snapshot", "waiting for the leader to write a snapshot"},
	stepReceiving: {"receiving a snapshot", "sending a snapshot"},
	stepLoading:   {"loading a snapshot", "waiting for the peer to load a snapshot"},
}

// snapshotReport says how far a step is.
type snapshotReport struct {
	step snapshotStep
	// number counts the earlier reports of this wait.
	number uint32
	// done and total are bytes. The total of a snapshot that is being written is unknown, and 0.
	done, total uint64
}

// isLogged is false for the first reports, so that a short wait logs nothing.
func (p snapshotReport) isLogged() bool { return p.number%logEveryReports == logEveryReports-1 }

// snapshotProgress is a replica's part in these reports.
type snapshotProgress struct {
	// written is the size of the snapshot in progress so far, and waiting are the peers that have asked for
	// it. A stored slice is never modified.
	written atomic.Uint64
	waiting atomic.Pointer[[]raft.NodeID]
	// leaderWritten is from the leader's last report, which counts until leaderUntil, a raft.Monotonic, or 0.
	leaderWritten atomic.Uint64
	leaderUntil   atomic.Int64

	// The rest belongs to the ticker. elapsed is the time since the last report, or since the wait began.
	elapsed time.Duration
	reports uint32
}

func (p *snapshotProgress) waitingPeers() []raft.NodeID {
	if peers := p.waiting.Load(); peers != nil {
		return *peers
	}
	return nil
}

// addWaiting records that a peer waits for a snapshot to be written. Concurrent calls may lose a peer, which only
// misses reports until it asks again.
func (p *snapshotProgress) addWaiting(peer raft.NodeID) {
	if peers := p.waitingPeers(); !slices.Contains(peers, peer) {
		p.waiting.Store(new(append(slices.Clip(peers), peer)))
	}
}

// ownStep returns the step that this replica is doing. A snapshot that nobody waits for is none. Any goroutine.
func (s *snapshotState) ownStep() snapshotReport {
	if s.store == nil {
		return snapshotReport{}
	}
	if loading := s.loading.Load(); loading != nil {
		return *loading
	}
	if done, total := s.store.Receiving(); total > 0 {
		return snapshotReport{step: stepReceiving, done: done, total: total}
	}
	awaited := s.exports.Load() > 0 || len(s.progress.waitingPeers()) > 0
	if awaited && s.inProgress.Load() {
		return snapshotReport{step: stepWriting, done: s.progress.written.Load()}
	}
	return snapshotReport{}
}

// awaitedSnapshot returns the progress of a snapshot that this replica waits for, or nil. Any goroutine.
func (s *snapshotState) awaitedSnapshot() *fault.Progress {
	if own := s.ownStep(); own.step == stepReceiving || own.step == stepLoading {
		return &fault.Progress{Step: stepPhrases[own.step].own, Done: own.done, Total: own.total}
	}
	if until := s.progress.leaderUntil.Load(); until != 0 && int64(s.clock.Monotonic()) < until {
		return &fault.Progress{Step: stepPhrases[stepWriting].peers, Done: s.progress.leaderWritten.Load()}
	}
	return nil
}

// reportProgress sends and logs the replica's step, if a report is due. It runs on the ticker, so that
// the reports go on while the snapshots loop waits for the disk.
func (r *Replica) reportProgress(elapsed time.Duration) {
	p, report := &r.snapshots.progress, r.snapshots.ownStep()
	if report.step == stepNone {
		p.elapsed, p.reports = 0, 0
		return
	}
	p.elapsed += elapsed
	if p.elapsed < progressInterval {
		return
	}
	report.number = p.reports
	p.elapsed = 0
	p.reports++

	to := []raft.NodeID{r.roles.load().Leader}
	if report.step == stepWriting {
		to = p.waitingPeers()
	}
	if report.step == stepWriting && len(to) > 0 {
		r.Node.shareCopy(CopyReport{copyStep{Group: r.opts.ID, step: stepWriting}, report.done, 0})
	}
	for _, id := range to {
		r.Node.Links.SendSnapshotFrame(id, transport.Frame{Kind: kindProgress, Head: report.encode(r.opts.ID)})
	}
	if report.isLogged() {
		r.Log.Info(stepPhrases[report.step].own, "progress", fault.Amount(report.done, report.total), "peers", to)
	}
}

func (p snapshotReport) encode(group raft.GroupID) []byte {
	le := binary.LittleEndian
	head := le.AppendUint64(make([]byte, 0, progressBytes), uint64(group))
	head = le.AppendUint32(append(head, byte(p.step)), p.number)
	return le.AppendUint64(le.AppendUint64(head, p.done), p.total)
}

// progress takes in a peer's report. It ignores one that it can't read, and the fields of later releases.
func (v inlet) progress(from raft.NodeID, head []byte) {
	if len(head) < progressBytes {
		return
	}
	le := binary.LittleEndian
	r := v.node.Replica(raft.GroupID(le.Uint64(head)))
	report := snapshotReport{
		step: snapshotStep(head[8]), number: le.Uint32(head[9:]), done: le.Uint64(head[13:]),
		total: le.Uint64(head[21:]),
	}
	if r == nil || report.step == stepNone || report.step > stepLoading {
		return
	}
	if report.step == stepWriting {
		if from != r.roles.load().Leader {
			return // A former leader finishes its snapshot, but won't send it.
		}
		r.snapshots.progress.leaderWritten.Store(report.done)
		r.snapshots.progress.leaderUntil.Store(int64(v.node.Opts.Clock.Monotonic().Add(reportLasts)))
	} else {
		v.node.shareCopy(CopyReport{copyStep{r.opts.ID, from, report.step}, report.done, report.total})
	}
	if report.isLogged() {
		r.Log.Info(stepPhrases[report.step].peers, "progress", fault.Amount(report.done, report.total), "peer", from)
	}
}
