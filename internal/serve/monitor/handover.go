package monitor

import (
	"time"

	"github.com/ledgerkv/ledgerkv/node"
)

// handoverGrace is how long a replica stays ready while leadership changes hands. All replicas are without a leader
// in that moment, so a load balancer would otherwise drop all of them. Requests wait for the new leader.
const handoverGrace = time.Second

// leaderLoss is the term and time in which a replica first knew no leader.
type leaderLoss struct {
	term node.Term
	at   time.Time
}

// noteLeader records whether the replica knows a leader.
func (g *groupCounters) noteLeader(role node.RoleState) {
	if role.Leader != "" {
		g.leaderless.Store(nil)
	} else {
		g.leaderless.CompareAndSwap(nil, &leaderLoss{role.Term, time.Now()})
	}
}

// inHandover reports whether a replica without a leader has just gone straight from one leader to the election of
// the next. A replica that is cut off from its leader or its majority loses the leader within the same term.
func (g *groupCounters) inHandover(role node.RoleState) bool {
	led := node.Term(g.ledTerm.Load())
	if led == 0 {
		return false
	}
	loss := g.leaderless.Load()
	if loss == nil { // The hook has yet to see this role.
		return role.Term > led
	}
	return loss.term > led && time.Since(loss.at) < handoverGrace
}
