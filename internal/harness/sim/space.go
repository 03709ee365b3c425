package sim

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// refusals checks that the groups stay available while a minority has no space: writes go on, and
// the leaders have space. Only the plans from drawSpace allow a deadline for that.
type refusals struct {
	// refused is when a write was first refused for lack of space, since the last successful write
	// and since a disk last filled up.
	refused [groupCount]time.Duration
	// lags has the replicas that are behind their leaders; see checkLag.
	lags map[*replica.Group]lag
}

const (
	// refusedFor is how long writes may be refused. A leader steps down after two seconds on a
	// clock that may run a quarter slow, checks its disk every 16 ticks, and may first ask a
	// successor that declines.
	refusedFor = 4 * time.Second
	// knownWithin is how soon a leader has heard that a node has no space.
	knownWithin = 500 * time.Millisecond
)

// drawSpace turns a tenth of the plans into ones whose only fault is that the disks of leaders fill
// up, on a minority of nodes. Leaders may also be asked to transfer leadership to any node.
func (p *Plan) drawSpace(r *rand.Rand) {
	if r.IntN(10) > 0 {
		return
	}
	p.clearFaults(r)
	p.MinorityFull, p.Rough, p.Length = true, false, max(p.Length, 8*time.Second)
	p.drawThroughout(FillLeader, r)
	if r.IntN(2) == 0 {
		p.drawThroughout(HandOver, r)
	}
}

// fillPermanently fills a node's disk so that freeing files does not help, unless the nodes with space
// would no longer be a quorum.
func (w *World) fillPermanently(l *host) bool {
	full := 1
	for _, x := range w.founders() {
		if x.full || !x.up() {
			full++
		}
	}
	if l.full || full > (w.Plan.Nodes-1)/2 {
		return false
	}
	l.full = true
	w.refusals = refusals{} // its groups have to move once more
	l.disk.SetCapacity(1)   // another process takes whatever is freed
	return true
}

// checkWriteOutcome checks the outcome of a write.
func (w *World) checkWriteOutcome(at int, err error) {
	since := &w.refusals.refused[at]
	switch refused := errors.Is(err, node.ErrDiskFull); {
	case err == nil || (refused && w.lacksQuorumAfterLoss(at)):
		*since = 0
	case refused && *since == 0:
		*since = w.Now()
	case refused && (w.Plan.MinorityFull || w.Plan.Disk > 0) && !w.calm && w.Now()-*since > refusedFor:
		w.violate(fmt.Errorf("liveness: group %d has refused writes for want of space for %v, and a quorum has some",
			at+1, w.Now()-*since))
	}
}

// lacksQuorumAfterLoss reports whether a voter of a group has lost its disk, and the other voters that
// can store entries are no quorum. Not even a trim can be committed then.
func (w *World) lacksQuorumAfterLoss(at int) bool {
	c := w.laws.members[at].last().Configuration
	return slices.ContainsFunc(c.Voters(), w.isLost) && !isQuorum(&c, func(id raft.NodeID) bool {
		l := w.hosts[w.number(id)]
		return !w.isLost(id) && l.diskFaults == 0 && l.fullSince[at] == 0
	})
}

// watchSpace notes since when the node's groups know that they have no space, and checks that
// they admit to being behind.
func (l *host) watchSpace() {
	l.checkLag()
	for at, g := range l.groups {
		if full, _ := g.NoSpace(); !full {
			l.fullSince[at] = 0
		} else if l.fullSince[at] == 0 {
			l.fullSince[at] = l.world.Now()
		}
	}
}

// checkLeaderHasSpace checks that leadership has not gone to a node that the old leader knew to be full.
func (w *World) checkLeaderHasSpace(l *host, at int) {
	since := l.fullSince[at]
	if l.full && since > 0 && w.Plan.MinorityFull && !w.calm && w.Now()-since > knownWithin {
		w.violate(fmt.Errorf(
			"liveness: leadership of group %d goes to %s, which has had no space for %v, and a quorum has some",
			at+1, l.id, w.Now()-since))
	}
}
