package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/raft"
)

// LoseDisk empties the disk of a member, which comes back with Options.Rejoin. Its host then has
// the ID that goes with the new directory. The old ID is lost: it stays in the configurations until
// the node has replaced it, and never counts as healthy.

// joinEvery is the time between two rounds of a node that rejoins.
const joinEvery = 3 * dialEvery

// rejoin is the state of a host that has lost its disk and has not taken its place again.
type rejoin struct {
	// was is the place of the lost ID in each group, and addedAt the committed entry that added the new ID.
	was     [groupCount]raft.Member
	addedAt [groupCount]raft.Index
	// next is the time of the next round.
	next time.Duration
}

// isLost reports whether an ID belonged to a disk that was emptied.
func (w *World) isLost(id raft.NodeID) bool { return w.hosts[w.number(id)].id != id }

// loseDisk empties a disk, often that of a leader or of a node that is still rejoining. It returns the
// host, or nil if the cluster can spare none.
func (w *World) loseDisk(f *Fault, r *rand.Rand) *host {
	victims := slices.DeleteFunc(w.healthy(), func(l *host) bool { return !w.mayLoseDisk(l) })
	if len(victims) == 0 {
		return nil
	}
	l := victims[r.IntN(len(victims))]
	if leader := w.leader(victims, r.IntN(groupCount)); leader != nil && r.IntN(2) == 0 {
		l = leader
	}
	if l.rejoin != nil {
		w.coverage.addRepair("disk lost again while rejoining")
		l.rejoin.addedAt = [groupCount]raft.Index{}
	} else {
		l.rejoin = &rejoin{}
		for at := range groupCount {
			l.rejoin.was[at], _ = w.laws.members[at].last().Configuration.Member(l.id)
		}
		l.harm(l.hasRejoined)
	}
	l.die(false)
	l.Empty()
	l.forgetDisk()
	l.id, l.rejoins, l.seeds = l.id.WithDirectory([16]byte{}), true, nil
	if w.Plan.Spares > 0 { // the other founders may have left
		for _, x := range w.hosts {
			l.seeds = append(l.seeds, x.Address())
		}
	}
	l.restartIn(f.For)
	return l
}

// mayLoseDisk reports whether a host is a member that the cluster can spare, and that will still have a
// place to take.
func (w *World) mayLoseDisk(l *host) bool {
	if !l.up() || w.Plan.Streams.Turnover || (l.rejoin == nil && l.harmed()) || !w.othersIntact(l) || !w.mayLose(l) {
		return false
	}
	member := false
	for at := range groupCount {
		m := &w.laws.members[at]
		if (len(m.open) > 0 && l.rejoin == nil) || (m.last().Configuration.Joint && l.rejoin == nil) ||
			slices.ContainsFunc(m.last().Configuration.Members, func(m raft.Member) bool { return m.Promote }) {
			return false
		}
		_, is := m.last().Configuration.Find(l.id.Name())
		member = member || is
	}
	return member && len(w.laws.committed[kvAt]) > 0 && w.catalogSpares(l)
}

// catalogSpares reports whether the catalog has a majority without a host, as each of its members sees it.
// A rejoin needs that.
func (w *World) catalogSpares(l *host) bool {
	remains := func(id raft.NodeID) bool { return id != l.id && !w.isLost(id) }
	return !slices.ContainsFunc(w.healthy(), func(x *host) bool {
		if !x.up() {
			return false
		}
		c := x.node.Cluster().Catalog
		return c.IsVoter(x.id) && !isQuorum(&c, remains)
	})
}

// forgetDisk drops what the checks remember of a host's disk.
func (l *host) forgetDisk() {
	l.ackedTerm, l.base, l.groupFiles =
		[groupCount]raft.Term{}, [groupCount]raft.EntryID{}, [groupCount]groupFileState{}
	l.epochs, l.journal, l.topics, l.shown = [groupCount]uint32{}, journaled{}, nil, 0
	l.copied, l.rollback, l.takenBack = nil, nil, [groupCount]raft.Index{}
	l.corruption = corruption{}
	l.hadUsers, l.hadNone, l.full, l.forcedVoter = false, false, false, false
}

// rejoinRounds lets each node that rejoins ask the others, if its round is due.
func (w *World) rejoinRounds() {
	for _, l := range w.hosts {
		if l.rejoin == nil || !l.up() || w.Now() < max(l.paused, l.rejoin.next) {
			continue
		}
		l.rejoin.next = w.Now() + joinEvery
		l.node.Harness().JoinRound()
		if l.node.Admitted() && l.node.ID() != l.id {
			w.violate(fmt.Errorf("law 7: %s has lost its disk, and takes part as %s", l.id.Name(), l.node.ID()))
		}
		l.harmed() // notices when it has finished
	}
}

// hasRejoined reports whether a host has finished rejoining. The groups must then have dropped its lost
// IDs, and have given it exactly the votes and priorities of the old member.
func (l *host) hasRejoined() bool {
	w := l.world
	if l.rejoin == nil {
		return true
	}
	if !l.up() || l.node.Joining() != nil {
		return false
	}
	for at, was := range l.rejoin.was {
		m := &w.laws.members[at]
		// A configuration of an earlier term than a committed entry before it can't be committed any more.
		log := w.laws.committed[at]
		pending := func(e raft.ConfigurationEntry) bool { return len(log) == 0 || e.ID.Term >= log[len(log)-1].term }
		if slices.ContainsFunc(m.open, pending) || m.last().Configuration.Joint {
			return false
		}
		c := m.last().Configuration
		now, member := c.Member(l.id)
		lost := slices.ContainsFunc(c.Members, func(m raft.Member) bool { return w.isLost(m.ID) })
		if lost || member != (was.ID != raft.None) || now.Voter != was.Voter || now.Priority != was.Priority {
			w.violate(fmt.Errorf("%s has finished rejoining in place of %+v, and group %d has %v with %+v",
				l.id, was, at+1, c, now))
		}
	}
	l.rejoin = nil
	w.coverage.addRepair("node rejoined with an empty disk")
	return true
}

// checkRejoinStep checks a committed configuration in which a host that rejoins may have moved on. It
// gets a vote only in the step in which a lost ID loses one, and only once it has caught up.
func (w *World) checkRejoinStep(at int, before, now *raft.ConfigurationEntry) {
	for _, l := range w.hosts {
		m, member := now.Configuration.Member(l.id)
		if l.rejoin == nil || !member {
			continue
		}
		old, wasMember := before.Configuration.Member(l.id)
		if !wasMember {
			l.rejoin.addedAt[at] = now.ID.Index
		}
		if !m.Voter || old.Voter {
			continue
		}
		if len(now.Configuration.Voters()) != len(before.Configuration.Voters()) {
			w.violate(fmt.Errorf("law 7: %s gets a vote in group %d, and no lost member leaves: %v after %v",
				l.id, at+1, now.Configuration, before.Configuration))
		}
		if !wasMember || !l.holds(at, l.rejoin.addedAt[at]) {
			w.violate(fmt.Errorf("%s gets a vote in group %d before it has caught up", l.id, at+1))
		}
		if !w.calm {
			w.coverage.addRepair("rejoining node promoted during the faults")
		}
	}
}

// concernsRejoin reports whether a change names a lost ID, or a node that is rejoining. The operator
// leaves those alone.
func (w *World) concernsRejoin(c raft.MemberChange) bool {
	return slices.ContainsFunc([]raft.NodeID{c.ID, c.Replaces}, func(id raft.NodeID) bool {
		return id != raft.None && (w.isLost(id) || w.hosts[w.number(id)].rejoin != nil)
	})
}

// isRejoining reports whether some host has yet to take its place again.
func (w *World) isRejoining() bool {
	return slices.ContainsFunc(w.healthy(), func(l *host) bool { return l.rejoin != nil })
}

// finishRejoins requires that every node that has lost its disk takes its place again. All nodes run.
func (w *World) finishRejoins() error {
	if !w.isRejoining() {
		return nil
	}
	done := func() bool { return !w.isRejoining() }
	if err := w.run("the nodes with empty disks to rejoin", convergeWithin, done); err != nil {
		return err
	}
	return w.settle("all nodes after rejoining", w.healthy())
}
