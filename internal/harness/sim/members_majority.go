package sim

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/raft"
)

// absences are the hosts that have been unable to answer, or to store entries, ever since the
// operator asked for a membership change.
type absences struct {
	since time.Duration
	// down has the life of each host that was down, paused the end of each host's pause.
	down   map[*host]int
	paused map[*host]time.Duration
	// full has the life of each host whose replica has known all the time that it has no space.
	full map[*host]int
}

// absentNow begins to track the hosts that are absent from a group.
func (w *World) absentNow(at int) absences {
	a := absences{since: w.Now(), down: map[*host]int{}, paused: map[*host]time.Duration{}, full: map[*host]int{}}
	for _, l := range w.hosts {
		if !l.up() {
			a.down[l] = l.life
			continue
		}
		a.paused[l], a.full[l] = l.paused, l.life
	}
	a.updateFull(at)
	return a
}

// updateFull forgets the hosts that have space. A replica takes a second to count as full again, so
// none is missed between two calls.
func (a *absences) updateFull(at int) {
	maps.DeleteFunc(a.full, func(l *host, life int) bool {
		if !l.up() || l.life != life {
			return true
		}
		full, _ := l.groups[at].NoSpace()
		return !full
	})
}

// includes reports whether a host can't have passed the check. A leader may count a full host once
// it has waited in vain for a majority with space, which takes more than an election timeout.
func (a *absences) includes(l *host, now time.Duration) bool {
	life, down := a.down[l]
	_, full := a.full[l]
	return (down && life == l.life) || now < min(a.paused[l], l.paused) || (full && now-a.since < electionTimeout)
}

// checkReachable checks a configuration that a leader has appended after from: unless the operator
// has forced it, a majority of its voters was able to answer after the operator had asked.
func (w *World) checkReachable(leader *host, at int, from *raft.Configuration, c *raft.ConfigurationEntry) {
	to := &c.Configuration
	promoted := slices.ContainsFunc(from.Members, func(m raft.Member) bool {
		return (m.Promote || (!m.Voter && w.hosts[w.number(m.ID)].rejoin != nil)) && to.IsVoter(m.ID)
	})
	if from.Joint || promoted || slices.Equal(from.Voters(), to.Voters()) {
		return // the leader's own step, or one that needs no check
	}
	// Several requests may wait at the leader, and any of them may have led to this configuration.
	asked, forced := false, false
	for _, x := range w.memberRequests {
		if !x.waits() || x.of != leader || x.at != at {
			continue
		}
		x.absent.updateFull(at)
		if isQuorum(to, func(id raft.NodeID) bool { return !x.absent.includes(w.hosts[w.number(id)], w.Now()) }) {
			if !x.force {
				w.coverage.add(changeChecked)
			}
			return
		}
		asked, forced = true, forced || x.force
	}
	switch {
	case forced:
		w.coverage.add(changeForcedWithoutMajority)
	case asked:
		w.violate(fmt.Errorf("%s proposes %v at %s of group %d without the override, and no majority of these voters "+
			"has been able to answer and store entries since the operator asked", leader.id, *to, c.ID, at+1))
	}
}

// refusedForMajority has the operator override a refusal, and checks that the override works.
func (w *World) refusedForMajority(x *memberRequest) {
	if x.force {
		w.violate(fmt.Errorf("%s refuses %v in group %d in spite of the override", x.of.id, x.changes, x.at+1))
	}
	w.coverage.add(changeRefusedForMajority)
	x.force = true
	x.until += w.Now() - x.absent.since // the check must not cost the run its risky change
}
