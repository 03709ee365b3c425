package replica

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// Only a group's leader sees all steps of a copy to a new replica. It tells the nodes that are leaving how far each
// is, and those decide what counts as progress (package controller).

const (
	// kindCopyProgress is the kind of frame that carries a CopyReport.
	kindCopyProgress uint8 = 8
	// stepCatchingUp follows the steps of a snapshot, if one was needed. Its amounts are indexes of the log.
	stepCatchingUp = stepLoading + 1
)

// copyStep identifies a step of a copy. The target is empty while the leader writes a snapshot.
type copyStep struct {
	Group  raft.GroupID
	target raft.NodeID
	step   snapshotStep
}

// CopyReport says how far a new replica has come in one step of copying its group.
type CopyReport struct {
	copyStep
	done, total uint64
}

func (p CopyReport) String() string {
	switch p.step {
	case stepWriting:
		return "the leader is writing a snapshot, " + fault.Amount(p.done, p.total)
	case stepCatchingUp:
		return fmt.Sprintf("%s has %d of %d entries", p.target, p.done, p.total)
	}
	return fmt.Sprintf("%s is %s, %s", p.target, stepPhrases[p.step].own, fault.Amount(p.done, p.total))
}

func (p CopyReport) lag() uint64 { return p.total - min(p.done, p.total) }

// copyProgress takes in a leader's report. It ignores one that it can't read.
func (v inlet) copyProgress(head []byte) {
	if len(head) < progressBytes {
		return
	}
	le := binary.LittleEndian
	step := copyStep{
		Group: raft.GroupID(le.Uint64(head)), step: snapshotStep(head[8]), target: raft.NodeID(head[progressBytes:]),
	}
	if step.step != stepNone && step.step <= stepCatchingUp {
		report := CopyReport{copyStep: step, done: le.Uint64(head[13:]), total: le.Uint64(head[21:])}
		v.node.events.CopyProgressed(report)
	}
}

// copyMark is how far a step has come.
type copyMark struct {
	done     uint64
	restarts int
	// goal is the end of the log when a replica began to catch up, and lag the least that it has been behind.
	goal, lag uint64
}

func newCopyMark(first CopyReport) *copyMark {
	if first.step == stepCatchingUp {
		return &copyMark{done: first.done, goal: first.total, lag: first.lag()}
	}
	return &copyMark{}
}

// advance reports whether a step is closer to its end than before. That holds for a finite number of reports, so a
// copy that keeps failing, or falls behind the writes, can't keep a node from stopping.
func (m *copyMark) advance(p CopyReport) bool {
	if p.step == stepCatchingUp {
		// Old entries may be larger than new ones, so the lag can grow at first.
		closer := p.lag() < m.lag || (p.done > m.done && m.done < m.goal)
		m.done = max(m.done, p.done)
		m.lag = min(m.lag, p.lag())
		return closer
	}
	if p.done < m.done && m.restarts < maxCopyRestarts {
		m.restarts++
		m.done = 0
	}
	closer := p.done > m.done
	m.done = max(m.done, p.done)
	return closer
}

// maxCopyRestarts is how often a step may begin again and still count, for example under a new leader.
const maxCopyRestarts = 3

// CopyMarks has how far each step of each copy has come. The zero value has none.
type CopyMarks struct{ marks map[copyStep]*copyMark }

// Advance takes in a report, and returns whether it shows progress.
func (w *CopyMarks) Advance(report CopyReport) bool {
	mark := w.marks[report.copyStep]
	if mark == nil {
		if w.marks == nil {
			w.marks = map[copyStep]*copyMark{}
		}
		mark = newCopyMark(report)
		w.marks[report.copyStep] = mark
	}
	return mark.advance(report)
}

// ShareCatchingUp reports the learners that lack entries of the groups that this node leads. Ticker.
func (n *Runtime) ShareCatchingUp(tick uint64) {
	every := max(1, uint64(progressInterval/n.Opts.TickInterval))
	if !n.Self.Automatic.Load() || tick%every != 0 || len(n.authority.LeavingNodes()) == 0 {
		return
	}
	for _, r := range n.DataReplicas() {
		members := r.configuration.Load().Configuration
		hasLearner := slices.ContainsFunc(members.Members, func(m raft.Member) bool { return !m.Voter })
		if !hasLearner || !r.roles.load().Ready {
			continue
		}
		r.tell(shareLearners{members})
	}
}

// shareLearners is ShareCatchingUp for one group.
func (d *driver) shareLearners(members raft.Configuration) {
	if d.r.Failed() {
		return
	}
	status := d.core.Status()
	for _, p := range status.Peers {
		if !members.IsVoter(p.ID) && p.Match > 0 && p.Match < status.Commit {
			step := copyStep{d.r.opts.ID, p.ID, stepCatchingUp}
			d.r.Node.shareCopy(CopyReport{step, uint64(p.Match), uint64(status.Commit)})
		}
	}
}

// shareCopy sends a report to the nodes that are leaving. Any goroutine.
func (n *Runtime) shareCopy(p CopyReport) {
	n.events.CopyProgressed(p)
	head := append(snapshotReport{step: p.step, done: p.done, total: p.total}.encode(p.Group), p.target...)
	for _, id := range n.authority.LeavingNodes() {
		n.Links.SendReport(id, transport.Frame{Kind: kindCopyProgress, Head: head})
	}
}
