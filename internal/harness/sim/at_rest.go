package sim

import (
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/raft"
)

const (
	// preferredWithin is how soon a preferred voter has to lead once the cluster is healthy. A
	// leader waits for PreferenceDelay, 5 s, which doubles each time that its transfer does not
	// last.
	preferredWithin = 180 * time.Second
	// unchangedFor is how long leaders and terms must then stay the same. steadyFor replaces it if
	// priorities differ, and is longer than a leader waits before a transfer.
	unchangedFor = 1500 * time.Millisecond
	steadyFor    = 7 * time.Second
	// silentWithin is how soon an idle group has to go quiet, in addition to QuietAfter.
	silentWithin = 30 * time.Second
	// heartbeatsMissed is how long a group must send no heartbeat to count as quiet: four intervals.
	heartbeatsMissed = 300 * time.Millisecond
)

// leaderTerm is a group's leader and its term.
type leaderTerm struct {
	host *host
	term raft.Term
}

// checkAtRest checks the cluster once it is healed and idle. Leadership must move to the preferred voter,
// never to one of lower priority, and stay there. No term may rise, even if removed nodes keep
// running. Groups must go quiet, and wake up when they lose their leader.
func (w *World) checkAtRest() error {
	hosts := w.healthy()
	if err := w.run("leaders of all groups", leaderWithin+convergeWithin, func() bool {
		return w.converged(hosts)
	}); err != nil {
		return err
	}
	before := w.leaderTerms(hosts)
	if err := w.run("leadership of the preferred", preferredWithin, func() bool {
		return w.preferred(hosts)
	}); err != nil {
		return err
	}
	if err := w.run("convergence under the preferred", convergeWithin, func() bool {
		return w.converged(hosts) && w.preferred(hosts)
	}); err != nil {
		return err
	}
	after, pause := w.leaderTerms(hosts), unchangedFor
	for at := range groupCount {
		if least := before[at].term + w.maxTransfers(at, before[at].host, hosts); after[at].term > least {
			return fmt.Errorf("liveness: group %d went from term %d to %d, "+
				"though nothing went wrong and term %d is enough for its hand-overs",
				at+1, before[at].term, after[at].term, least)
		}
		if after[at].term > before[at].term {
			w.coverage.add(handedToPreferred)
		}
		if w.weighted(at) {
			pause = steadyFor
		}
	}
	end := w.Now() + pause
	if err := w.run("a time of calm", pause+time.Second, func() bool { return w.Now() > end }); err != nil {
		return err
	}
	if now := w.leaderTerms(hosts); now != after {
		return fmt.Errorf("liveness: leaders and terms changed in a calm time: %v, then %v", after, now)
	}
	return w.checkQuietFailover(hosts)
}

// leaderTerms returns the leader and term of each group.
func (w *World) leaderTerms(hosts []*host) (t [groupCount]leaderTerm) {
	for at := range t {
		if l := w.leader(hosts, at); l != nil {
			t[at] = leaderTerm{l, l.groups[at].Role().Term}
		}
	}
	return t
}

// String names the leader and the term.
func (t leaderTerm) String() string {
	if t.host == nil {
		return "nobody"
	}
	return fmt.Sprintf("%s in term %d", t.host.id, t.term)
}

// weighted reports whether the members of a group have different priorities.
func (w *World) weighted(at int) bool {
	members := w.laws.members[at].last().Configuration.Members
	for _, m := range members {
		if m.Voter && m.Priority != members[0].Priority {
			return true
		}
	}
	return false
}

// maxTransfers returns how many transfers may take leadership from a node to the most preferred voter.
// That is one for each higher priority, because a voter may be healthy for a while before a better
// one is.
func (w *World) maxTransfers(at int, from *host, hosts []*host) raft.Term {
	c := w.laws.members[at].last().Configuration
	own, _ := c.Member(from.id)
	higher := map[uint16]bool{}
	for _, l := range hosts {
		if m, _ := c.Member(l.id); m.Voter && m.Priority > own.Priority {
			higher[m.Priority] = true
		}
	}
	return raft.Term(len(higher))
}

// preferred reports whether each group is led by a running voter of the highest priority.
func (w *World) preferred(hosts []*host) bool {
	for at := range groupCount {
		leader := w.leader(hosts, at)
		if leader == nil {
			return false
		}
		c := leader.groups[at].Members().Configuration
		own, _ := c.Member(leader.id)
		for _, l := range hosts {
			if m, _ := c.Member(l.id); m.Voter && m.Priority > own.Priority {
				return false
			}
		}
	}
	return true
}

// checkQuietFailover waits until the groups are quiet, takes down the leader of one, and requires the
// cluster to recover as usual. A group that has permanently lost a member never goes quiet.
func (w *World) checkQuietFailover(hosts []*host) error {
	if w.Plan.Quiet == 0 || !w.allMembersHealthy() {
		return nil
	}
	if err := w.run("silence", silentWithin+w.Plan.Quiet, func() bool {
		return w.silent(kvAt) && w.silent(logAt)
	}); err != nil {
		return err
	}
	w.coverage.add(fellSilent)
	victim := w.leader(hosts, w.random.IntN(groupCount))
	victim.die(w.random.IntN(2) == 0)
	victim.starts++
	left := hosts
	if w.keepsQuorum(func(l *host) bool { return l.isHealthy() && l != victim }) {
		left = without(hosts, victim)
	} else {
		victim.restartIn(time.Millisecond)
	}
	if err := w.settle("those that a silent leader left", left); err != nil {
		return err
	}
	w.startHosts(hosts)
	return w.settle("all nodes after a silence", hosts)
}

// allMembersHealthy reports whether no group has a member that is down or impaired.
func (w *World) allMembersHealthy() bool {
	for at := range groupCount {
		for _, m := range w.laws.members[at].last().Configuration.Members {
			if !w.hosts[w.number(m.ID)].isHealthy() {
				return false
			}
		}
	}
	return true
}

// silent reports whether a group's leader has sent no heartbeat for a while, or is the only member.
func (w *World) silent(at int) bool {
	l := w.highestTermLeader(at)
	return l != nil && l.groups[at].Role().Ready &&
		(l.beats[at]+heartbeatsMissed < w.Now() || len(l.groups[at].Members().Configuration.Members) == 1)
}

// without returns hosts with one of them removed.
func without(hosts []*host, but *host) []*host {
	var rest []*host
	for _, l := range hosts {
		if l != but {
			rest = append(rest, l)
		}
	}
	return rest
}
