package sim

import (
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/node"
)

// reportsLagWithin is how soon a replica that applies nothing must report that it is behind: 3 s for
// its log, 3 s for its state machine, and a margin.
const reportsLagWithin = 7 * time.Second

// lag says since when a replica has stayed at an applied index that is below its leader's.
type lag struct {
	applied node.Index
	since   time.Duration
}

// checkLag checks that a replica which its leader has left behind does not claim to keep up. Only
// plans in which nothing fails but a minority of disks allow a deadline for that.
func (l *host) checkLag() {
	w := l.world
	if !w.Plan.MinorityFull {
		return
	}
	if w.refusals.lags == nil {
		w.refusals.lags = map[*replica.Group]lag{}
	}
	for at, g := range l.groups {
		leader := w.leader(w.founders(), at)
		was, lagged := w.refusals.lags[g]
		switch {
		case leader == nil || leader.groups[at].Applied() <= g.Applied():
			delete(w.refusals.lags, g)
		case !lagged || was.applied != g.Applied():
			w.refusals.lags[g] = lag{g.Applied(), w.Now()}
		case w.Now()-was.since > reportsLagWithin && g.KeepingUp() == nil:
			w.violate(fmt.Errorf("liveness: %s claims to keep up with group %d, and has stayed at entry %d for %v",
				l.id, at+1, was.applied, w.Now()-was.since))
		}
	}
}
