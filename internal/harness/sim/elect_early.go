package sim

import (
	"math/rand/v2"
	"time"

	"github.com/ledgerkv/ledgerkv/raft"
)

// script is a fault in several steps. In the default script a rival is elected as early as it can
// get votes, and the old leader learns of that as late as possible while it is asked for
// linearizable reads. With read leases enabled, this exposes a promise that is too short or a lease
// that is too long.
type script struct {
	fault, group  int
	leader, rival *host
	// cut and held are the directions that the script currently cuts or holds.
	cut, held []way
	restart   time.Duration
	power     bool
	// releaseAfter is how long after the leader's last heartbeat the held frames are released.
	releaseAfter time.Duration
	// heldFor is how long the leader receives nothing.
	heldFor time.Duration
	// steps replace the default steps, and obstacles are the network faults that they have added.
	steps     []func()
	obstacles []obstacle
}

// scriptStep is a step of a script.
type scriptStep int

const (
	preferLeader        scriptStep = iota // the current leader transfers leadership to the script's leader
	cutRival                              // frames from the leader to the rival are dropped
	delayRival                            // the same frames are held, including the transfer request
	releaseHeld                           // the held frames are delivered
	releaseLate                           // the same, when the followers' promises to the leader expire
	holdToLeader                          // frames to the leader are held
	cutFromLeader                         // all frames from the leader are dropped
	cutFromLeaderToRest                   // the same, except for those to the rival
	restartRest                           // the other nodes restart, and lose their volatile state
	handOver                              // the leader asks the rival to take over
	askToRead                             // the leader is asked for a linearizable read
)

const (
	// settleFor is how long clients pause before a script that a write would spoil, so that their
	// operations in flight can finish.
	settleFor = 100 * time.Millisecond
	// transferFor is longer than a leader's transfer timeout plus the time to its next heartbeat,
	// on the slowest clock.
	transferFor = electionTimeout + electionTimeout/4
	// readsAsked is the number of reads sent to a leader that receives nothing.
	readsAsked = 4
)

// electEarly starts the default script against a leader. It reports whether it could.
func (w *World) electEarly(i int, c *faultTargets, r *rand.Rand) bool {
	soon := func(most time.Duration) time.Duration { return time.Duration(r.Int64N(int64(most))) }
	p := &script{
		fault:   i,
		group:   r.IntN(groupCount),
		restart: 5*time.Millisecond + soon(60*time.Millisecond),
		power:   r.IntN(2) == 0,
	}
	if p.leader = w.leaderOf(p.group); p.leader == nil {
		return false
	}
	then := func(at time.Duration, what scriptStep) { w.scheduleStep(p, w.Now()+at, what) }
	var begin time.Duration
	if slow := w.slowest(); slow != p.leader && r.IntN(2) == 0 {
		p.leader = slow // its lease lasts longest in true time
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
	case 0, 1: // the transfer request arrives late: the leader has abandoned it, and holds a lease again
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
		p.releaseAfter = w.Plan.Lease*95/100 + soon(electionTimeout/10)
		then(turn, cutFromLeaderToRest)
	case 2: // the transfer succeeds, and the leader does not learn of it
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

// leaderOf returns a node that believes it leads a group, or nil if there is none.
func (w *World) leaderOf(group int) *host {
	var found *host
	for _, l := range w.hosts {
		if l.up() && l.groups[group].Role().Role == raft.Leader {
			found = l
		}
	}
	return found
}

// slowest returns the running node with the slowest clock. REQUIRES: some node is running.
func (w *World) slowest() *host {
	var found *host
	for _, l := range w.hosts {
		if l.up() && (found == nil || l.clock.skew < found.clock.skew) {
			found = l
		}
	}
	return found
}

// scheduleStep schedules a step of a script.
func (w *World) scheduleStep(p *script, at time.Duration, what scriptStep) {
	w.schedule.add(at, scriptEvent, int(what), p.fault)
}

// runStep runs a step of a script.
func (w *World) runStep(i int, what scriptStep) {
	p := w.targets[i].script
	if w.endedFaults[i] || w.calm {
		return
	}
	if p.steps != nil {
		p.steps[what]()
		return
	}
	put := func(ways *[]way, d way, k FaultKind) {
		w.countLinkFault(d, k, 1)
		*ways = append(*ways, d)
	}
	a, b := p.leader.number, p.rival.number
	switch what {
	case preferLeader:
		if l := w.leaderOf(p.group); l != nil {
			_ = l.groups[p.group].StartTransfer(p.leader.id) // a script against a non-leader does nothing
		}
	case cutRival:
		put(&p.cut, way{a, b}, CutOneWay)
	case delayRival:
		put(&p.held, way{a, b}, HoldOneWay)
	case releaseHeld:
		p.release(w)
	case cutFromLeaderToRest:
		w.scheduleStep(p, max(w.Now(), p.leader.beats[p.group]+p.releaseAfter), releaseLate)
	case releaseLate:
		p.release(w)
		w.scheduleStep(p, w.Now()+1, holdToLeader)
	case holdToLeader:
		for n := range time.Duration(readsAsked) {
			w.scheduleStep(p, w.Now()+p.heldFor*(n+1)/(readsAsked+1), askToRead)
		}
		w.scheduleStep(p, w.Now()+p.heldFor, releaseHeld)
	case handOver:
		if g := p.leader.groups[p.group]; p.leader.up() && g.Role().Role == raft.Leader &&
			g.StartTransfer(p.rival.id) == nil {
			w.coverage.add(handOverInAScript)
		}
	case askToRead:
		if l := p.leader; l.up() && l.groups[p.group].Role().Role == raft.Leader {
			w.coverage.add(deafLeaderAsked)
			w.submitRoundRead(l, p.group)
		}
	}
	for _, x := range w.hosts {
		switch {
		case x == p.leader:
		case what == holdToLeader:
			put(&p.held, way{x.number, a}, HoldOneWay)
		case what == cutFromLeader, what == cutFromLeaderToRest && x != p.rival:
			put(&p.cut, way{a, x.number}, CutOneWay)
		case what == restartRest && x != p.rival && x.up() && !x.cameBackEmpty:
			x.die(p.power)
			x.restartIn(p.restart)
		}
	}
}

func (p *script) release(w *World) {
	for _, d := range p.held {
		w.countLinkFault(d, HoldOneWay, -1)
	}
	p.held = nil
}

// end removes the script's network faults.
func (p *script) end(w *World) {
	p.release(w)
	for _, d := range p.cut {
		w.countLinkFault(d, CutOneWay, -1)
	}
	p.cut = nil
	for _, b := range p.obstacles {
		w.countLinkFault(b.way, b.kind, -1)
	}
	p.obstacles = nil
}
