package node

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// Only a group's leader sees all steps of a copy to a new replica. It tells the nodes that are leaving how far each
// is, and those decide what counts as progress (policy_copies.go).

const (
	// kindCopyProgress is the kind of frame that carries a copyReport. Releases up to 0.11 ignore it.
	kindCopyProgress uint8 = 8
	// stepCatchingUp follows the steps of a snapshot, if one was needed. Its amounts are indexes of the log.
	stepCatchingUp = stepLoading + 1
	// maxCopyRestarts is how often a step may begin again and still count, for example under a new leader.
	maxCopyRestarts = 3
)

// copyStep identifies a step of a copy. The target is empty while the leader writes a snapshot.
type copyStep struct {
	group  GroupID
	target NodeID
	step   snapshotStep
}

type copyReport struct {
	copyStep
	done, total uint64
}

func (p copyReport) String() string {
	switch p.step {
	case stepWriting:
		return "the leader is writing a snapshot, " + fault.Amount(p.done, p.total)
	case stepCatchingUp:
		return fmt.Sprintf("%s has %d of %d entries", p.target, p.done, p.total)
	}
	return fmt.Sprintf("%s is %s, %s", p.target, stepPhrases[p.step].own, fault.Amount(p.done, p.total))
}

func (p copyReport) lag() uint64 { return p.total - min(p.done, p.total) }

// copyMark is how far a step has come.
type copyMark struct {
	done     uint64
	restarts int
	// goal is the end of the log when a replica began to catch up, and lag the least that it has been behind.
	goal, lag uint64
}

func newCopyMark(first copyReport) *copyMark {
	if first.step == stepCatchingUp {
		return &copyMark{done: first.done, goal: first.total, lag: first.lag()}
	}
	return &copyMark{}
}

// advance reports whether a step is closer to its end than before. That holds for a finite number of reports, so a
// copy that keeps failing, or falls behind the writes, can't keep a node from stopping.
func (m *copyMark) advance(p copyReport) bool {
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

// leavingNodes returns the connected nodes that may be waiting for copies, including this one. Any goroutine.
func (c *catalogLoop) leavingNodes() (ids []NodeID) {
	s := c.localState()
	for i := range s.Nodes {
		if x := &s.Nodes[i]; s.Automatic() && (x.Leaving || !x.Stays()) && c.isConnected(x.ID) {
			ids = append(ids, x.ID)
		}
	}
	return ids
}

// shareCopy sends a report to the nodes that are leaving. Any goroutine.
func (c *catalogLoop) shareCopy(p copyReport) {
	c.noteCopy(p)
	head := append(snapshotReport{step: p.step, done: p.done, total: p.total}.encode(p.group), p.target...)
	for _, id := range c.leavingNodes() {
		if peer := c.node.peers.find(id); peer != nil {
			peer.snapshots.pushReport(transport.Frame{Kind: kindCopyProgress, Head: head})
		}
	}
}

// shareCatchingUp reports the learners that lack entries of the groups that this node leads. Ticker.
func (c *catalogLoop) shareCatchingUp(tick uint64) {
	every := max(1, uint64(progressInterval/c.node.opts.TickInterval))
	if !c.policy.active.Load() || tick%every != 0 || len(c.leavingNodes()) == 0 {
		return
	}
	for _, r := range c.node.dataReplicas() {
		members := r.configuration.Load().Configuration
		hasLearner := slices.ContainsFunc(members.Members, func(m raft.Member) bool { return !m.Voter })
		if !hasLearner || !r.roles.load().Ready {
			continue
		}
		r.tellCore(func(core *raft.Core) {
			status := core.Status()
			for _, p := range status.Peers {
				if !members.IsVoter(p.ID) && p.Match > 0 && p.Match < status.Commit {
					c.shareCopy(copyReport{copyStep{r.opts.ID, p.ID, stepCatchingUp}, uint64(p.Match), uint64(status.Commit)})
				}
			}
		})
	}
}

// copyProgress takes in a leader's report. It ignores one that it can't read.
func (v receiver) copyProgress(head []byte) {
	if len(head) < progressBytes {
		return
	}
	le := binary.LittleEndian
	step := copyStep{group: GroupID(le.Uint64(head)), step: snapshotStep(head[8]), target: NodeID(head[progressBytes:])}
	if step.step != stepNone && step.step <= stepCatchingUp {
		v.node.catalog.noteCopy(copyReport{copyStep: step, done: le.Uint64(head[13:]), total: le.Uint64(head[21:])})
	}
}
