package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/raft"
)

// leadership tracks the recent progress of a replica as leader. Only time in which its node ran counts.
type leadership struct {
	term raft.Term
	// withoutQuorum is how long the leader has not heard from a quorum. stuck is how long it has
	// committed nothing although it had entries to commit.
	withoutQuorum, stuck time.Duration
	commit               raft.Index
	// commitLimit is an upper bound of the core's commit timeout, which doubles with each leadership
	// while nothing is committed.
	commitLimit time.Duration
	// excused is the value of stuck when the leader last waited for disks.
	excused time.Duration
	// delivered is how many bytes had reached each host at the last tick; see quorumReceives.
	delivered []uint64
}

const (
	// withoutQuorumFor is how long a leader may stay without hearing from a quorum: an election
	// timeout, another one for a quiet group to notice, and a margin for slow clocks and starved
	// loops.
	withoutQuorumFor = 6 * electionTimeout
	// commitTimeout is the nodes' default, and stuckFor the margin on top of it.
	commitTimeout = time.Second
	stuckFor      = 2 * electionTimeout
	// slowQuorumFor is how long a leader may wait for slow disks.
	slowQuorumFor = 16 * time.Second
)

// checkLeaders runs at each tick of a host. It checks that a leader steps down if it hears from no
// quorum or commits nothing.
func (w *World) checkLeaders(l *host) {
	ran := l.ran
	l.ran = false
	for at, g := range l.groups {
		o := &l.leaderships[at]
		role := g.Role()
		leads := role.Role == raft.Leader && role.Err == nil
		if !leads || role.Term != o.term {
			if o.stuck > 0 {
				o.commitLimit = min(2*o.commitLimit, 8*commitTimeout)
			}
			o.term, o.withoutQuorum, o.stuck, o.commit = role.Term, 0, 0, g.Committed()
			if !leads {
				continue
			}
		}
		if commit := g.Committed(); commit > o.commit || o.commitLimit == 0 {
			o.commit, o.stuck, o.commitLimit = commit, 0, commitTimeout
		}
		if ran { // otherwise it could not have stepped down
			w.checkLeaderProgress(l, at, o)
		}
	}
}

// checkLeaderProgress checks a leader that has run for another tick.
func (w *World) checkLeaderProgress(l *host, at int, o *leadership) {
	last := l.groups[at].Ledger().Last()
	o.withoutQuorum += w.Plan.Tick
	if w.hears(l, at) {
		o.withoutQuorum = 0
	}
	if !w.quorumReceives(l, at, o) { // Stepping down would only restart a slow transfer.
		o.stuck += w.Plan.Tick
	}
	if o.commit == last.Index || l.soleVoter(at) {
		o.stuck = 0
	}
	if o.withoutQuorum > withoutQuorumFor {
		w.violate(fmt.Errorf("liveness: %s has led group %d in term %d for %v without having heard a quorum",
			l.id, at+1, o.term, o.withoutQuorum))
	}
	if o.stuck > 0 && w.waitsForDisks(l, at, o) {
		o.excused = min(o.stuck, slowQuorumFor)
	}
	o.excused = min(o.excused, o.stuck)
	if o.stuck > max(o.commitLimit, o.excused)+stuckFor {
		w.violate(fmt.Errorf(
			"liveness: %s has led group %d in term %d for %v without having committed anything, and %s waits",
			l.id, at+1, o.term, o.stuck, last))
	}
}

// waitsForDisks reports whether each quorum that a leader hears has a replica that is still flushing, or has just said
// that it stalls.
func (w *World) waitsForDisks(l *host, at int, o *leadership) bool {
	slow := func(x *host) bool {
		declined := x.declinedAt[at] > 0 && w.Now()-x.declinedAt[at] < o.commitLimit
		return declined || (x.up() && x.groups[at].Ledger().UnsyncedBytes() > 0)
	}
	var ignored []raft.NodeID
	for _, x := range w.hosts {
		if slow(x) {
			ignored = append(ignored, x.id.Name())
		}
	}
	return len(ignored) > 0 && !w.hears(l, at, ignored...)
}

// soleVoter reports whether the replica is the only voter, so that no other can take over.
func (l *host) soleVoter(at int) bool {
	for _, m := range l.groups[at].Members().Configuration.Members {
		if (m.Voter || m.WasVoter) && m.ID != l.id {
			return false
		}
	}
	return true
}

// hears reports whether a host has received frames from a quorum of a group's voters within the
// last election timeout, not counting the ignored ones.
func (w *World) hears(l *host, at int, ignored ...raft.NodeID) bool {
	members := l.groups[at].Members().Configuration
	near := func(votes func(raft.Member) bool) bool {
		voters, heard := 0, 0
		for _, m := range members.Members {
			if !votes(m) {
				continue
			}
			voters++
			if slices.Contains(ignored, m.ID.Name()) {
				continue
			}
			if m.ID == l.id || l.heard[m.ID.Name()]+electionTimeout > w.Now() {
				heard++
			}
		}
		return heard > voters/2
	}
	return near(func(m raft.Member) bool { return m.Voter }) &&
		(!members.Joint || near(func(m raft.Member) bool { return m.WasVoter }))
}

// hear notes that a frame has arrived.
func (w *World) hear(from, to raft.NodeID) {
	l, x := w.hosts[w.number(to)], w.number(from)
	if w.cuts[way{x, l.number}] > 0 {
		return // it is lost
	}
	if l.heard == nil {
		l.heard = map[raft.NodeID]time.Duration{}
	}
	l.heard[from] = w.Now()
}
