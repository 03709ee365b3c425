package replica

import (
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/raft"
)

// A write usually learns its outcome from the next leader. A replica that is cut off hears from none,
// and neither does a call to a leader that is cut off. So a write whose outcome is still unknown
// outcomeTimeouts election timeouts after this replica lost its leader ends with ErrUncertain. The
// leader may be this replica itself. An embedded caller with a deadline waits on; see package outcome.
//
// Only the wait ends. The entry stays in the log, or the call on its way, and may be committed later.

// outcomeTimeouts is longer than an election. That begins up to one timeout after the leader has
// stepped down, and the former leader learns the new commit index up to five round trips later: four
// timeouts in all at the default settings and a round trip of 300 ms.
const outcomeTimeouts = 5

// outwaitsLeader is like that of a Pending.
func (c *changeRequest) outwaitsLeader() bool { return c.remote || c.wait.Continues() }

// lostLeader is a leader that this replica has stopped following, or has stopped being.
type lostLeader struct {
	id   raft.NodeID
	term raft.Term
	// until is when the waits that depend on it end.
	until raft.Monotonic
	// callsEnded is set once the calls to it were ended ahead of that time.
	callsEnded bool
}

// leaderLosses ends the waits that depend on a lost leader. Raft loop.
type leaderLosses struct {
	r       *Replica
	members *memberChanges

	// leader, which may be raft.None, and term are those of the core's last output.
	leader raft.NodeID
	term   raft.Term
	// lost is ordered by time.
	lost []lostLeader
}

// observe notes the leader and term of an output of the core.
func (l *leaderLosses) observe(leader raft.NodeID, term raft.Term) {
	if leader == l.leader && term == l.term {
		return
	}
	// A leader that is heard again in the same term has led all along, and will answer.
	l.lost = slices.DeleteFunc(l.lost, func(x lostLeader) bool { return x.id == leader && x.term == term })
	if l.leader != raft.None {
		opts := &l.r.Node.Opts
		until := opts.Clock.Monotonic().Add(outcomeTimeouts * opts.ElectionTimeout)
		l.lost = append(l.lost, lostLeader{id: l.leader, term: l.term, until: until})
	}
	l.leader, l.term = leader, term
}

// due returns when the next waits end.
func (l *leaderLosses) due() raft.Monotonic {
	if len(l.lost) == 0 {
		return raft.Forever
	}
	return l.lost[0].until
}

// endWaits ends the waits whose time is up.
func (l *leaderLosses) endWaits(now raft.Monotonic) {
	for i := range l.lost {
		// No answer is to be expected from a silent node, and a retry can succeed at its successor now.
		x := &l.lost[i]
		if !x.callsEnded && l.leader != raft.None && l.leader != x.id && l.r.Node.Links.Dead(x.id) {
			x.callsEnded = true
			l.r.calls.abandon(x.id, x.term)
		}
	}
	for now >= l.due() {
		x := l.lost[0]
		commit := raft.Index(l.r.progress.commit.Load())
		// The applier completes the proposals up to the commit index without anyone's help. If it waits for a hung
		// disk, releaseDiskWaiters ends them.
		for _, w := range l.r.waiting.TakeUncommitted(x.term, commit) {
			w.Pending.Complete(l.r.outcome(w, request.ErrLeaderLost))
		}
		l.members.abandonUpTo(x.term)
		l.r.calls.abandon(x.id, x.term)
		if l.leader != raft.None || len(l.lost) > 1 {
			l.lost = slices.Delete(l.lost, 0, 1)
			continue
		}
		// These wait for committed entries, which any leader can send. So they end only if there is none.
		l.r.readWaiting.AbandonWithoutLeader(commit)
		// Other goroutines may be about to add a call or a wait, so look again while there is no leader.
		l.lost[0].until = now.Add(l.r.Node.Opts.ElectionTimeout)
	}
}

// abandonUpTo ends the wait for the membership changes that were appended up to a term.
func (mc *memberChanges) abandonUpTo(term raft.Term) {
	mc.pending = slices.DeleteFunc(mc.pending, func(w changeWait) bool {
		lost := !w.checking() && w.at.Term <= term && !w.outwaitsLeader()
		if lost {
			w.finish(changeOutcome{err: config.Uncertain(request.ErrLeaderLost)})
		}
		return lost
	})
}

// abandon ends the writes that were forwarded to a leader up to a term. Those that were not sent yet
// never will be, so they may go to the next leader. A copy of the log needs no leader, and goes on.
func (s *calls) abandon(leader raft.NodeID, term raft.Term) {
	lost := func(c *call) bool {
		if c.sent && c.pending.OutwaitsLeader() {
			return false
		}
		return c.to == leader && c.term <= term && c.pending.Kind != request.KindNoEntry
	}
	s.endWith(lost, &raft.NotLeaderError{}, config.Uncertain(request.ErrLeaderLost))
}
