package sim

import (
	"math/rand/v2"
	"time"

	"github.com/ledgerkv/ledgerkv/raft"
)

// script is a fault in several steps: another node comes to lead as early as votes can be had, and
// the leader hears of it as late as can be, while it is asked what is the latest. Where leases are
// on, that is when a promise too short or a lease too long shows.
type script struct {
	fault, group  int
	leader, rival *host
	// cut and held are the directions in the way of which something is now.
	cut, held []way
	restart   time.Duration
	power     bool
	// patience is how long after the leader's last heartbeat what waits arrives.
	patience time.Duration
	// heldFor is how long the leader hears nothing.
	heldFor time.Duration
	// steps are the acts of a script that has its own, obstacles what they have put in the way.
	steps     []func()
	obstacles []obstacle
}

// act is a step of a script.
type act int

const (
	preferLeader        act = iota // whoever leads hands over to the leader of the script
	cutRival                       // the rival hears nothing of the leader any more
	delayRival                     // what the leader says to the rival waits, the request to take over included
	releaseHeld                    // what waits arrives
	releaseLate                    // it does when the promises to the leader end
	holdToLeader                   // what others say to the leader waits
	cutFromLeader                  // nobody hears the leader
	cutFromLeaderToRest            // nobody does but the rival
	restartRest                    // the others forget whatever a restart makes one forget
	handOver                       // the leader asks the rival to take over
	askToRead                      // the leader is asked what is the latest
)

const (
	// settleFor is how long clients begin nothing before a script that a write would spoil: what they
	// have begun ends.
	settleFor = 100 * time.Millisecond
	// transferFor is longer than a leader waits for who should take over, and until its next
	// heartbeat, by the slowest clock.
	transferFor = electionTimeout + electionTimeout/4
	// readsAsked is how often a leader that hears nothing is asked.
	readsAsked = 4
)

// electEarly begins a script against a leader. It reports whether there is one.
func (w *World) electEarly(i int, c *choice, r *rand.Rand) bool {
	soon := func(most time.Duration) time.Duration { return time.Duration(r.Int64N(int64(most))) }
	p := &script{fault: i, group: r.IntN(groupCount), restart: 5*time.Millisecond + soon(60*time.Millisecond), power: r.IntN(2) == 0}
	if p.leader = w.leaderOf(p.group); p.leader == nil {
		return false
	}
	then := func(at time.Duration, what act) { w.then(p, w.Now()+at, what) }
	var begin time.Duration
	if slow := w.slowest(); slow != p.leader && r.IntN(2) == 0 {
		p.leader = slow // who takes its lease for longer than others do
		then(0, preferLeader)
		begin = settleFor + soon(200*time.Millisecond)
	}
	var rivals []*host
	for _, l := range w.hosts {
		if l.up() && l != p.leader {
			rivals = append(rivals, l)
		}
	}
	if len(rivals) == 0 {
		return false
	}
	p.rival = rivals[r.IntN(len(rivals))]
	c.script = p
	f := &w.Plan.Faults[i]
	turn := begin + f.For/4 + soon(f.For/4)
	deaf := r.IntN(4) > 0
	p.heldFor = 1 + soon(600*time.Millisecond)
	switch n := r.IntN(6); n {
	case 0, 1: // the request to take over comes late: the leader has given it up, and holds a lease again
		begin += settleFor
		turn = begin + transferFor + soon(200*time.Millisecond)
		w.lull = max(w.lull, w.Now()+turn+electionTimeout) // one entry more, and the rival could not win
		then(begin, delayRival)
		then(begin+soon(time.Millisecond), handOver)
		if n == 0 {
			then(turn, releaseHeld)
			break
		}
		deaf = false
		p.patience = w.Plan.Lease*95/100 + soon(electionTimeout/10)
		then(turn, cutFromLeaderToRest)
	case 2: // it is obeyed, and the leader does not hear of it
		then(turn, handOver)
	default:
		then(begin, cutRival)
		then(turn+soon(150*time.Millisecond), cutFromLeader)
		if r.IntN(2) == 0 {
			then(turn+soon(150*time.Millisecond), restartRest)
		}
	}
	if deaf {
		then(turn+1, holdToLeader)
	}
	return true
}

// leaderOf gives a node that leads a group, or takes itself for one that does; nil if there is
// none.
func (w *World) leaderOf(group int) *host {
	var found *host
	for _, l := range w.hosts {
		if l.up() && l.groups[group].Role().Role == raft.Leader {
			found = l
		}
	}
	return found
}

// slowest gives the node that runs with the slowest clock. REQUIRES: one runs.
func (w *World) slowest() *host {
	var found *host
	for _, l := range w.hosts {
		if l.up() && (found == nil || l.clock.skew < found.clock.skew) {
			found = l
		}
	}
	return found
}

// then puts an act of a script on the agenda.
func (w *World) then(p *script, at time.Duration, what act) {
	w.agenda.add(at, actEvent, int(what), p.fault)
}

// act goes on with a script.
func (w *World) act(i int, what act) {
	p := w.chosen[i].script
	if w.mended[i] || w.calm {
		return
	}
	if p.steps != nil {
		p.steps[what]()
		return
	}
	put := func(ways *[]way, d way, k FaultKind) {
		w.sever(d, k, 1)
		*ways = append(*ways, d)
	}
	a, b := p.leader.number, p.rival.number
	switch what {
	case preferLeader:
		if l := w.leaderOf(p.group); l != nil {
			_ = l.groups[p.group].StartTransfer(p.leader.id) // a script against somebody who does not lead comes to nothing
		}
	case cutRival:
		put(&p.cut, way{a, b}, CutOneWay)
	case delayRival:
		put(&p.held, way{a, b}, HoldOneWay)
	case releaseHeld:
		p.release(w)
	case cutFromLeaderToRest:
		w.then(p, max(w.Now(), p.leader.beats[p.group]+p.patience), releaseLate)
	case releaseLate:
		p.release(w)
		w.then(p, w.Now()+1, holdToLeader)
	case holdToLeader:
		for n := range time.Duration(readsAsked) {
			w.then(p, w.Now()+p.heldFor*(n+1)/(readsAsked+1), askToRead)
		}
		w.then(p, w.Now()+p.heldFor, releaseHeld)
	case handOver:
		if g := p.leader.groups[p.group]; p.leader.up() && g.Role().Role == raft.Leader && g.StartTransfer(p.rival.id) == nil {
			w.reach.add(handOverInAScript)
		}
	case askToRead:
		if l := p.leader; l.up() && l.groups[p.group].Role().Role == raft.Leader {
			w.reach.add(deafLeaderAsked)
			w.inquire(l, p.group)
		}
	}
	for _, x := range w.hosts {
		switch {
		case x == p.leader:
		case what == holdToLeader:
			put(&p.held, way{x.number, a}, HoldOneWay)
		case what == cutFromLeader, what == cutFromLeaderToRest && x != p.rival:
			put(&p.cut, way{a, x.number}, CutOneWay)
		case what == restartRest && x != p.rival && x.up() && !x.foreign:
			x.die(p.power)
			x.restartIn(p.restart)
		}
	}
}

func (p *script) release(w *World) {
	for _, d := range p.held {
		w.sever(d, HoldOneWay, -1)
	}
	p.held = nil
}

// end takes back what a script has put in the way.
func (p *script) end(w *World) {
	p.release(w)
	for _, d := range p.cut {
		w.sever(d, CutOneWay, -1)
	}
	p.cut = nil
	for _, b := range p.obstacles {
		w.sever(b.way, b.kind, -1)
	}
	p.obstacles = nil
}
