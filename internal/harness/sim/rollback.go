package sim

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/raft"
)

// RollBack resets a disk to an earlier copy. It does so only once every other node has recorded a
// later mark of that disk, because nothing is promised for a rollback that no peer can know of.

// rollback is what a host had promised before its disk was last reset.
type rollback struct {
	// last is the last entry of each group, held the last committed one among its durable entries, and
	// term the highest term in which it had acknowledged an entry.
	last, held [groupCount]raft.EntryID
	term       [groupCount]raft.Term
	// queried: it has asked a peer for its state. recovered: it holds all that it had promised again.
	queried, recovered [groupCount]bool
}

// rollBack prepares or carries out a rollback, and returns the host whose disk it has reset. The worst
// case is a write that only the leader and the victim hold, so it often takes other nodes down first.
func (w *World) rollBack(f *Fault, r *rand.Rand) *host {
	if w.Plan.Disk > 0 {
		return nil // the checks of retention on small disks assume that no node goes down
	}
	var victims, up []*host
	for _, l := range w.healthy() {
		if !l.up() || l.disk.Crashed() {
			continue
		}
		up = append(up, l)
		if l.copied == nil && l.node.Admitted() && !l.harmed() && !l.mayStartAlone() {
			l.copied = l.disk.Crash(disk.Cut{Seed: r.Uint64()})
		}
		if w.mayRollBack(l) {
			victims = append(victims, l)
		}
	}
	if len(victims) == 0 {
		return nil
	}
	l, leader := victims[r.IntN(len(victims))], w.leader(up, r.IntN(groupCount))
	bystanders := slices.DeleteFunc(up, func(x *host) bool { return x == l || x == leader })
	down := slices.DeleteFunc(w.healthy(), (*host).up)
	if len(down) == 0 && len(bystanders) > 0 && r.IntN(2) == 0 {
		for _, x := range bystanders[:(len(bystanders)+1)/2] {
			x.die(true)
			x.restartIn(2 * time.Second)
		}
		return nil
	}
	l.resetToCopy()
	l.restartIn(f.For)
	if len(down) > 0 && leader != nil && leader != l {
		w.coverage.addRepair("rollback while only a leader that is down has the lost entries")
		leader.die(true)
		leader.restartIn(f.For + 2*time.Second)
		for _, x := range down {
			x.restartIn(f.For)
		}
	}
	return l
}

// mayRollBack reports whether a host has a copy that every other node knows to be outdated, and
// whether the cluster can spare what it holds.
func (w *World) mayRollBack(l *host) bool {
	if l.copied == nil || l.harmed() || !w.othersIntact(l) || !w.mayLose(l) || !l.isMember(kvAt) || !l.isMember(logAt) {
		return false
	}
	copied := durableMark(l.copied, l)
	return !slices.ContainsFunc(w.hosts, func(x *host) bool {
		if x == l || x.boots == 0 {
			return false
		}
		return slices.Compare(durableMark(x.disk, l), copied) <= 0
	})
}

// mayStartAlone reports whether a copy of the host's disk may have an active configuration in which it
// is a quorum by itself. Such a copy would commit entries before it meets any peer.
func (l *host) mayStartAlone() bool {
	alone := func(c raft.ConfigurationEntry) bool {
		return isQuorum(&c.Configuration, func(id raft.NodeID) bool { return id == l.id })
	}
	for at, g := range l.groups {
		m, kept := &l.world.laws.members[at], min(g.Committed(), g.Synced())
		from := 0 // the last committed configuration that every copy has
		for from+1 < len(m.committed) && m.committed[from+1].ID.Index <= kept {
			from++
		}
		if alone(g.Members()) || slices.ContainsFunc(slices.Concat(m.committed[from:], m.open), alone) {
			return true
		}
	}
	return alone(raft.ConfigurationEntry{Configuration: l.node.Cluster().Catalog})
}

// durableRuns returns the content of the later of a disk's durable runs files, or nil.
func durableRuns(d *disk.Disk) (latest []byte) {
	generation := func(raw []byte) uint64 { return binary.LittleEndian.Uint64(raw[len(raw)-12:]) }
	for _, name := range []string{"data/RUNS", "data/RUNS2"} {
		raw, err := fs.ReadFile(d.Crash(disk.Cut{Keep: disk.Nothing, Only: name}), name)
		if err == nil && (latest == nil || generation(raw) > generation(latest)) {
			latest = raw
		}
	}
	return latest
}

// durableMark returns the run and step of the latest mark of a host in a disk's runs file, or nil.
func durableMark(d *disk.Disk, of *host) []uint64 {
	raw := durableRuns(d)
	at := bytes.LastIndex(raw, of.directory[:])
	if at < 0 {
		return nil
	}
	return []uint64{binary.LittleEndian.Uint64(raw[at+16:]), binary.LittleEndian.Uint64(raw[at+32:])}
}

// hasPendingRollback reports whether the durable runs file makes a group forget its votes at the next
// start.
func (l *host) hasPendingRollback(at int) bool {
	raw := durableRuns(l.disk)
	if raw == nil {
		return false
	}
	const magicSize, markSize = 8, 40
	le, rest := binary.LittleEndian, raw[magicSize:]
	for range 2 { // its own marks, and those of its peers
		rest = rest[4+markSize*le.Uint32(rest):]
	}
	for i := range le.Uint32(rest) {
		if le.Uint64(rest[4+8*i:]) == uint64(at+1) {
			return true
		}
	}
	return false
}

func (l *host) isMember(at int) bool {
	_, is := l.world.laws.members[at].last().Configuration.Member(l.id)
	return is
}

// resetToCopy cuts the power and replaces the disk. The engine's files are lost with it.
func (l *host) resetToCopy() {
	b := &rollback{term: l.ackedTerm}
	for at, g := range l.groups {
		b.last[at] = g.Ledger().Last()
		known := l.world.laws.committed[at]
		for i := min(raft.Index(len(known)), b.last[at].Index); i > l.takenBack[at] && b.held[at].Index == 0; i-- {
			if l.holds(at, i) {
				b.held[at] = raft.EntryID{Index: i, Term: known[i-1].term}
			}
		}
		l.takenBack[at] = max(l.takenBack[at], b.last[at].Index)
	}
	l.die(false)
	l.disk, l.copied, l.rollback, l.full = l.copied, nil, b, false
	l.disk.SetCapacity(0)
	l.newMachines()
	// Only the candidate's own process counts its vote for itself, and no peer need have seen that term.
	// So the vote binds the node only if it has won.
	maps.DeleteFunc(l.cluster.votes, func(b ballot, v vote) bool {
		return b.voter == l.id && v.choice == l.id && l.cluster.leaders[ballot{group: b.group, term: b.term}] != l.id
	})
	l.ackedTerm, l.base, l.groupFiles =
		[groupCount]raft.Term{}, [groupCount]raft.EntryID{}, [groupCount]groupFileState{}
	l.journal, l.topics, l.shown, l.hadUsers, l.hadNone = journaled{}, nil, 0, false, false
	l.harm(func() bool {
		return (l.hasRecovered(kvAt) || !l.isMember(kvAt)) && (l.hasRecovered(logAt) || !l.isMember(logAt))
	})
}

// hasRecovered reports whether a replica has noticed its last rollback, if any, and durably holds all
// that it had promised again.
func (l *host) hasRecovered(at int) bool {
	b := l.rollback
	if b == nil || b.recovered[at] {
		return true
	}
	if !b.queried[at] || !l.up() || l.disk.Crashed() || l.groups[at].Recovering() != nil {
		return false
	}
	in, err := l.durableState(at)
	if err != nil || in.State.VotesLost || in.State.VoteFloor != (raft.EntryID{}) || in.State.Term < b.term[at] ||
		l.groups[at].Ledger().Last().Less(b.last[at]) || l.hasPendingRollback(at) {
		return false
	}
	b.recovered[at] = true
	l.world.coverage.addRepair("replica recovered from a rollback")
	return true
}

// awaitsAllVoters reports whether a host has yet to recover from a rollback. A quorum is then not
// enough for progress.
func (w *World) awaitsAllVoters() bool {
	return slices.ContainsFunc(w.healthy(), func(l *host) bool {
		return !l.hasRecovered(kvAt) || !l.hasRecovered(logAt)
	})
}

// recoverFromRollbacks requires that every member whose disk was reset has noticed and recovered.
func (w *World) recoverFromRollbacks() error {
	return w.run("recovery from rollbacks", convergeWithin, func() bool {
		return !slices.ContainsFunc(w.healthy(), func(l *host) bool {
			return (l.isMember(kvAt) && !l.hasRecovered(kvAt)) || (l.isMember(logAt) && !l.hasRecovered(logAt))
		})
	})
}

// checkPromisesAfterRollback checks a message of a host whose disk was reset against what it had promised. No
// other host may raise the alarm.
func (w *World) checkPromisesAfterRollback(l *host, at int, m *raft.Message) {
	b := l.rollback
	if b == nil {
		if m.Type == raft.MsgStateQuery && !w.Plan.Damage {
			w.violate(fmt.Errorf("%s takes its disk for an older copy, and it has lost nothing", l.id))
		}
		return
	}
	broken := ""
	switch {
	case m.Type == raft.MsgStateQuery:
		b.queried[at] = true
	case m.Reject:
	case m.Type == raft.MsgVote && m.Last.Less(b.held[at]):
		broken = fmt.Sprintf("campaigns with a log that ends at %s", m.Last)
	case m.Type == raft.MsgVoteResp && m.Term > b.term[at]:
		if x := w.hosts[w.number(m.To)]; x.up() && x.rollback == nil && !x.harmed() &&
			x.groups[at].Role().Term == m.Term && x.groups[at].Ledger().Last().Less(b.held[at]) {
			broken = fmt.Sprintf("votes for %s, whose log ends at %s", x.id, x.groups[at].Ledger().Last())
		}
	case (m.Type == raft.MsgAppendResp || m.Type == raft.MsgHeartbeatResp) && m.Term < b.term[at]:
		broken = "follows a deposed leader"
	}
	if broken != "" {
		w.violate(fmt.Errorf("law 5: %s held the committed %s of group %d in term %d before its disk was reset, "+
			"and in term %d %s", l.id, b.held[at], at+1, b.term[at], m.Term, broken))
	}
}
