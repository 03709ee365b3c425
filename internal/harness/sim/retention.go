package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/raft"
)

// retention is what the laws know of the snapshots for which leaders have to keep their logs.
type retention struct {
	// sent are the store's snapshots that have reached a follower lately.
	sent []sentSnapshot
	// sentIn is the term in which the snapshot that ends at an index was sent last.
	sentIn map[raft.Index]raft.Term
	// installed is the last one that each node has installed.
	installed map[*host]installedSnapshot
	// crowdedAt is when a node last found its disk too full; 0: never.
	crowdedAt time.Duration
	// appendedAfter holds, by index from 1, a true time at which no node had that entry of the log yet.
	// lookedAt is when the logs were last looked at for that.
	appendedAfter []time.Duration
	lookedAt      time.Duration
}

// sentSnapshot is a snapshot that a leader has sent. Until a time it has to keep the entries that
// follow.
type sentSnapshot struct {
	from  *host
	life  int
	term  raft.Term
	index raft.Index
	until time.Duration
}

// installedSnapshot records in which term and when a node has installed a snapshot, and the lives
// of the node and its leader.
type installedSnapshot struct {
	life, leaderLife int
	term             raft.Term
	at               time.Duration
}

// catchUpTime is how long a leader keeps the log above a snapshot that has arrived, at least; see
// package node.
const catchUpTime = 10 * time.Second

// drawRetention makes the log keep recent entries in an eighth of the plans. All nodes restart now
// and then, because a new process knows less about the age of entries. Monotonic clocks run at the
// true rate in these plans. In half of them the time of day jumps; the others trim in a certain
// hour.
func (p *Plan) drawRetention(r *rand.Rand) {
	if r.IntN(8) > 0 {
		return
	}
	p.KeepFor, p.Large, p.Skew = between(r, 500*time.Millisecond, 4*time.Second), true, make([]int, p.Nodes)
	p.Faults = slices.DeleteFunc(p.Faults, func(f Fault) bool { return f.Kind == JumpClock || f.Kind == Suspend })
	for range 3 {
		p.Faults = append(p.Faults, Fault{
			Kind: PowerCutAll,
			At:   time.Duration(r.Int64N(int64(p.Length))),
			For:  between(r, 10*time.Millisecond, time.Second),
			Draw: r.Uint64(),
		})
	}
	p.drawThroughout(Burst, r)
	if r.IntN(2) == 0 {
		p.TrimHour = lastHour + r.IntN(2)
	} else {
		p.drawThroughout(JumpClock, r)
	}
}

// logKeepBytes returns the log's KeepBytes. It is 0 in half of the plans with an age limit and no hour, so that
// entries expire one by one.
func (p *Plan) logKeepBytes() uint64 {
	if p.TrimHour == 0 && p.KeepFor.Milliseconds()%2 == 1 {
		return 0
	}
	return 16 << 10
}

// noteAppends records when entries of the log first appear. Their timestamps can't tell, as clocks
// jump.
func (k *laws) noteAppends() {
	w := k.world
	for _, l := range w.hosts {
		for l.up() && raft.Index(len(k.appendedAfter)) < l.groups[logAt].Ledger().Last().Index {
			// A node may have appended the entry within a tick before it died.
			k.appendedAfter = append(k.appendedAfter, k.lookedAt-w.Plan.Tick)
		}
	}
	k.lookedAt = w.Now()
}

// fullShare is how full a small disk may get before the oldest entries go.
const fullShare = 0.7

// drawSmallDisks lets the log grow to the size of the disks in a tenth of the plans. These have no
// faults, and writes must not stop. The store stays small, because only the log is trimmed for
// space. In half of them one disk is so much smaller that it fills up at about the time when
// another node's trim is due.
func (p *Plan) drawSmallDisks(r *rand.Rand) {
	if r.IntN(10) > 0 || p.MinorityFull {
		return
	}
	p.clearFaults(r)
	p.Disk, p.KeepFor, p.TrimHour = 1536<<10+r.Uint64N(1<<20), time.Hour, 0
	p.History, p.Think = 500*time.Millisecond, max(p.Think, 100*time.Millisecond)
	p.Large, p.Rough, p.Length = false, false, max(p.Length, 8*time.Second)
	p.drawThroughout(Burst, r)
	if r.IntN(2) == 0 {
		p.SmallerDisk = uint64(float64(p.Disk) * (fullShare - 0.05 + 0.15*r.Float64()))
	}
}

// diskOf is the size of a node's disk; 0: no bound.
func (p *Plan) diskOf(node int) uint64 {
	if node == 0 && p.SmallerDisk > 0 {
		return p.SmallerDisk
	}
	return p.Disk
}

// trimmedWithin is how soon a follower without space has to remove what its leader has removed.
const trimmedWithin = 2 * time.Second

// owedTrim says since when a replica without space has kept a base that its leader has left behind.
type owedTrim struct {
	base  raft.Index
	since time.Duration
}

// followsTrims checks that a follower without space removes the committed entries that its leader
// has removed. It can't append the trim entry, and stays behind for ever if it waits for that.
func (l *host) followsTrims() {
	w := l.world
	if w.Plan.KeepFor > 0 {
		w.laws.noteAppends()
	}
	if w.Plan.Disk == 0 || w.calm {
		return
	}
	g, owed := l.groups[logAt], &l.owedTrim
	base := g.Ledger().BaseID().Index
	switch {
	case owed.since > 0 && base > owed.base:
		w.coverage.add(trimmedWithoutSpace)
		owed.since = 0
	case l.fullSince[logAt] == 0 || l.diskFaults > 0: // a trim has to open files
		owed.since = 0
	case owed.since == 0:
		if leader := w.leader(w.hosts, logAt); leader != nil {
			to := leader.groups[logAt].Ledger().BaseID().Index
			if base < to && to < g.Committed() && knowsMembersAt(g, to) {
				*owed = owedTrim{base, w.Now()}
			}
		}
	case w.Now()-owed.since > trimmedWithin:
		w.violate(fmt.Errorf(
			"liveness: %s has no space, and its log still begins behind %d, %v after its leader has removed more",
			l.id, base, w.Now()-owed.since))
	}
}

// knowsMembersAt reports whether a replica knows the members as of an entry, which a trim needs. One
// that joined knows them only from the first configuration entry on.
func knowsMembersAt(g *replica.Group, index raft.Index) bool {
	return slices.ContainsFunc(g.Ledger().Configurations(), func(c raft.ConfigurationEntry) bool {
		return c.ID.Index <= index && len(c.Configuration.Members) > 0
	})
}

// crowded reports whether the node's disk is fuller than it should be.
func (l *host) crowded() bool {
	return l.world.Plan.Disk > 0 && float64(l.disk.Used()) > fullShare*float64(l.disk.Capacity())
}

// checkTrim checks the committed trim entry at an index, which was proposed at a time of day: entries
// younger than Plan.KeepFor stay while there is space, and old ones go in their hour. The space counts
// as of the proposal, because a later leader may commit the entry.
func (k *laws) checkTrim(keep, index raft.Index, wall int64) {
	w := k.world
	w.coverage.add(logTrimmed)
	if w.Plan.KeepFor == 0 || keep <= max(k.keep, 1) {
		return
	}
	k.noteAppends()
	if k.crowdedAt > 0 && k.appendedAfter[index-1]-k.crowdedAt < time.Second {
		w.coverage.add(trimmedForSpace)
		return
	}
	if hour := time.Unix(0, wall).Hour(); w.Plan.TrimHour > 0 && hour != w.Plan.TrimHour {
		w.violate(fmt.Errorf("retention: the log is trimmed at %d o'clock; expected that at %d alone",
			hour, w.Plan.TrimHour))
	}
	if age := w.Now() - k.appendedAfter[keep-2]; age < w.Plan.KeepFor {
		w.violate(fmt.Errorf(
			"retention: a trim removes entry %d of the log, which is %v old; expected it to be kept for %v",
			keep-1, age, w.Plan.KeepFor))
	}
}

// noteSnapshotSent notes that a snapshot of the store has reached a follower.
func (k *laws) noteSnapshotSent(l *host, index raft.Index) {
	if k.sentIn == nil {
		k.sentIn = map[raft.Index]raft.Term{}
	}
	k.sentIn[index] = l.groups[kvAt].Role().Term
	k.sent = append(k.sent,
		sentSnapshot{l, l.life, l.groups[kvAt].Role().Term, index, k.world.Now() + trueTime(catchUpTime, l.clock.skew)})
	k.checkLogAfterSnapshots(l)
}

// checkLogAfterSnapshots checks that a leader has the entries that follow the snapshots which it has
// sent. Without them the followers would need other snapshots, again and again.
func (k *laws) checkLogAfterSnapshots(l *host) {
	role, base := l.groups[kvAt].Role(), l.groups[kvAt].Ledger().BaseID().Index
	k.sent = slices.DeleteFunc(k.sent, func(s sentSnapshot) bool {
		if k.world.Now() >= s.until || s.from.life != s.life {
			return true
		}
		if s.from != l {
			return false
		}
		if role.Role != raft.Leader || role.Term != s.term {
			return true
		}
		if base > s.index {
			k.world.violate(fmt.Errorf("retention: %s leads the store and has sent a snapshot "+
				"that ends with entry %d; its log begins behind %d already", l.id, s.index, base))
		}
		return false
	})
}

// checkInstall checks that a follower of one leader does not need a second snapshot soon after the
// first. A snapshot that had arrived in an earlier term is not this leader's. A leader that can't
// read the entries after the first snapshot has to send another one.
func (k *laws) checkInstall(l *host, index raft.Index) {
	w, role := k.world, l.groups[kvAt].Role()
	if term, sent := k.sentIn[index]; role.Leader == raft.None || (sent && term < role.Term) {
		return
	}
	leader := w.hosts[w.number(role.Leader)]
	now := installedSnapshot{l.life, leader.life, role.Term, w.Now()}
	last, again := k.installed[l]
	again = again && !leader.corruption.damagedSince(kvAt, last.at)
	if again && last.life == now.life && last.leaderLife == now.leaderLife &&
		last.term == now.term && now.at-last.at < catchUpTime/2 {
		w.violate(fmt.Errorf(
			"retention: %s has installed a second snapshot of the leader of term %d, %v after the first",
			l.id, now.term, now.at-last.at))
	}
	k.installed[l] = now
}
