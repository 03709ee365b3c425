package sim

import (
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
)

// membership is what is known of a group's configurations: which have been committed, and which may
// still be.
type membership struct {
	// committed are the committed configurations in log order, starting with the initial one.
	committed []raft.ConfigurationEntry
	// open are the configurations after the last committed one that have been active on some replica.
	open []raft.ConfigurationEntry
}

// newMembership returns the membership of a newly formed group.
func newMembership(founders []*host) membership {
	var c raft.Configuration
	for _, l := range founders {
		c.Members = append(c.Members, raft.Member{ID: l.id, Address: l.Address(), Voter: true})
	}
	return membership{committed: []raft.ConfigurationEntry{{Configuration: c}}}
}

// last is the configuration that was committed last.
func (m *membership) last() *raft.ConfigurationEntry { return &m.committed[len(m.committed)-1] }

// possible returns the configurations that may still decide something.
func (m *membership) possible() []raft.ConfigurationEntry {
	return append([]raft.ConfigurationEntry{*m.last()}, m.open...)
}

// at returns the committed configuration that is active at a committed entry.
func (m *membership) at(i raft.Index) *raft.ConfigurationEntry {
	n := len(m.committed) - 1
	for n > 0 && m.committed[n].ID.Index > i {
		n--
	}
	return &m.committed[n]
}

// named reports whether any committed configuration includes a node.
func (m *membership) named(id raft.NodeID) bool {
	return slices.ContainsFunc(m.committed, func(e raft.ConfigurationEntry) bool {
		_, ok := e.Configuration.Member(id)
		return ok
	})
}

// checkConfiguration checks the configuration that a replica has activated (law 7), and reports whether
// this replica is the first to have it.
func (k *laws) checkConfiguration(l *host, at int, c *raft.ConfigurationEntry) (fresh bool) {
	m := &k.members[at]
	l.seen[at].configuration = c.ID
	if len(c.Configuration.Members) == 0 {
		return false // the replica has not learned the members yet
	}
	if c.ID.Index <= raft.Index(len(k.committed[at])) {
		k.checkCommittedConfiguration(l, at, c)
		return false
	}
	for i := range m.open {
		if m.open[i].ID == c.ID {
			if !m.open[i].Configuration.Equal(c.Configuration) {
				k.world.violate(fmt.Errorf("law 7: %s takes the configuration at %s of group %d for %v, others for %v",
					l.id, c.ID, at+1, c.Configuration, m.open[i].Configuration))
			}
			return false
		}
	}
	m.open = append(m.open, *c)
	k.world.reconfigured(l, at, c)
	return true
}

// checkCommittedConfiguration checks a configuration whose index is committed. It must be the one
// committed at that index or, if it comes from the base of a replica's log, the last one before it.
// A configuration whose entry is being overwritten is ignored.
func (k *laws) checkCommittedConfiguration(l *host, at int, c *raft.ConfigurationEntry) {
	if c.ID.Index > 0 && k.committed[at][c.ID.Index-1].term != c.ID.Term {
		return
	}
	want := k.members[at].at(c.ID.Index)
	if !withoutAddresses(want.Configuration).Equal(withoutAddresses(c.Configuration)) &&
		!want.Configuration.Equal(c.Configuration) {
		k.world.violate(fmt.Errorf("law 7: %s has the configuration %v at %s of group %d, where %v was committed",
			l.id, c.Configuration, c.ID, at+1, want.Configuration))
	}
}

// withoutAddresses strips the addresses from the initial configuration, because nodes may have been given
// different ones. It returns any other configuration unchanged.
func withoutAddresses(c raft.Configuration) raft.Configuration {
	for _, m := range c.Members {
		if m.Directory != [16]byte{} {
			return c
		}
	}
	c = c.Clone()
	for i := range c.Members {
		c.Members[i].Address = ""
	}
	return c
}

// checkProposedConfiguration checks a configuration that a leader has proposed: the previous one in
// its log is committed, an entry of its term is committed, and the quorums of the two intersect.
// What others have committed since is ignored: a deposed leader that does not know it yet may
// propose something that can no longer be committed.
func (k *laws) checkProposedConfiguration(l *host, at int, before raft.EntryID, c *raft.ConfigurationEntry) {
	commit := l.groups[at].Committed()
	known := k.committed[at][:min(commit, raft.Index(len(k.committed[at])))]
	if before.Index > commit {
		k.world.violate(fmt.Errorf(
			"law 7: %s proposes %v at %s of group %d, and the configuration before it, at %s, is not committed",
			l.id, c.Configuration, c.ID, at+1, before))
	}
	if len(known) == 0 || known[len(known)-1].term < c.ID.Term {
		k.world.violate(fmt.Errorf(
			"law 7: %s proposes %v at %s of group %d before it has committed an entry of its term",
			l.id, c.Configuration, c.ID, at+1))
	}
	if from := k.members[at].at(before.Index); !intersect(&from.Configuration, &c.Configuration) {
		k.world.violate(fmt.Errorf(
			"law 7: %s proposes %v at %s of group %d after %v: they have quorums that do not intersect",
			l.id, c.Configuration, c.ID, at+1, from.Configuration))
	}
	k.world.checkReachable(l, at, &k.members[at].at(before.Index).Configuration, c)
	if at == kvAt {
		k.world.checkLastVoter(l, &k.members[at].at(before.Index).Configuration, &c.Configuration)
	}
}

// commitsConfiguration records a committed configuration. Other proposals at or before its index
// can no longer be committed.
func (k *laws) commitsConfiguration(l *host, at int, rec *ledger.Record) {
	m := &k.members[at]
	c, err := raft.DecodeConfiguration(rec.Body)
	if err != nil {
		k.world.violate(fmt.Errorf("law 7: the committed entry %s of group %d on %s is no configuration: %w",
			rec.ID, at+1, l.id, err))
		return
	}
	if before := m.last(); !intersect(&before.Configuration, &c) {
		k.world.violate(fmt.Errorf(
			"law 7: %v at %s of group %d was committed after %v: they have quorums that do not intersect",
			c, rec.ID, at+1, before.Configuration))
	}
	k.world.committedConfiguration(l, at, m.last(), &raft.ConfigurationEntry{ID: rec.ID, Configuration: c})
	m.committed = append(m.committed, raft.ConfigurationEntry{ID: rec.ID, Configuration: c})
	m.open = slices.DeleteFunc(m.open, func(e raft.ConfigurationEntry) bool { return e.ID.Index <= rec.ID.Index })
}

// isQuorum reports whether the nodes for which has is true are a quorum of a configuration. A joint
// configuration needs a majority in each half.
func isQuorum(c *raft.Configuration, has func(raft.NodeID) bool) bool {
	voters, outgoing := 0, 0
	for i := range c.Members {
		m := &c.Members[i]
		if !m.Voter && !m.WasVoter {
			continue
		}
		weight := -1
		if has(m.ID) {
			weight = 1
		}
		if m.Voter {
			voters += weight
		}
		if m.WasVoter {
			outgoing += weight
		}
	}
	return voters > 0 && (outgoing > 0 || !c.Joint)
}

// intersect reports whether every quorum of a shares a node with every quorum of b: no set of nodes
// is a quorum of one while the rest is a quorum of the other.
func intersect(a, b *raft.Configuration) bool {
	var ids []raft.NodeID
	for _, c := range []*raft.Configuration{a, b} {
		for _, m := range c.Members {
			if !slices.Contains(ids, m.ID) {
				ids = append(ids, m.ID)
			}
		}
	}
	for set := range 1 << len(ids) {
		in := func(id raft.NodeID) bool { return set>>slices.Index(ids, id)&1 == 1 }
		if isQuorum(a, in) && isQuorum(b, func(id raft.NodeID) bool { return !in(id) }) {
			return false
		}
	}
	return true
}

// isHealthy reports whether a node has been started, is still in use and has lost no data.
func (l *host) isHealthy() bool { return l.boots > 0 && !l.lost && !l.gone && !l.cameBackEmpty }

// keepsQuorum reports whether, in every configuration that may still decide something, the hosts for
// which but is true are a quorum.
func (w *World) keepsQuorum(but func(*host) bool) bool {
	for at := range groupCount {
		for _, c := range w.laws.members[at].possible() {
			if !isQuorum(&c.Configuration, func(id raft.NodeID) bool {
				return !w.isLost(id) && but(w.hosts[w.number(id)])
			}) {
				return false
			}
		}
	}
	return true
}

// mayLose reports whether a node may lose durable data. It may not while a membership change is
// undecided or the node awaits promotion, because the resulting voters are not known yet.
func (w *World) mayLose(x *host) bool {
	return !w.undecided() && !w.promoting(x) && w.keepsQuorum(func(l *host) bool { return l.isHealthy() && l != x })
}

// undecided reports whether a membership change was asked for that may still be appended: the
// leader has not looked at it yet, or may be checking it.
func (w *World) undecided() bool {
	return slices.ContainsFunc(w.hosts, func(l *host) bool { return l.asked }) ||
		slices.ContainsFunc(w.memberRequests, func(x *memberRequest) bool { return x.waits() && !x.force })
}

// promoting reports whether a node is a learner that may be promoted at any moment.
func (w *World) promoting(l *host) bool {
	for at := range groupCount {
		for _, c := range w.laws.members[at].possible() {
			if m, ok := c.Configuration.Member(l.id); ok && m.Promote {
				return true
			}
		}
	}
	return false
}

// reconfigured traces a configuration that is active for the first time.
func (w *World) reconfigured(l *host, at int, c *raft.ConfigurationEntry) {
	w.note(traceEntry{
		what: membersChanged, lane: l.number, group: at, text: fmt.Sprintf("%v at %s", c.Configuration, c.ID),
	})
}

// committedConfiguration traces a committed configuration, and counts how it differs from the
// previous one.
func (w *World) committedConfiguration(l *host, at int, before, now *raft.ConfigurationEntry) {
	w.note(traceEntry{
		what:  membersChanged,
		lane:  l.number,
		group: at,
		text:  fmt.Sprintf("%v at %s, committed", now.Configuration, now.ID),
	})
	w.coverage.add(changeCommitted)
	w.checkRejoinStep(at, before, now)
	switch {
	case now.Configuration.Joint:
		w.coverage.add(jointCommitted)
	case before.Configuration.Joint && before.ID.Term != now.ID.Term:
		w.coverage.add(jointLeftByAnother)
	}
	for _, m := range before.Configuration.Members {
		after, stays := now.Configuration.Member(m.ID)
		if m.Promote && !m.Voter && after.Voter {
			w.promoted(m, now)
			if at == kvAt {
				w.promotedWithMessages(m.ID)
			}
		}
		if stays && !after.Leaves {
			if leads := l.groups[at].Role().Role == raft.Leader && l.id == m.ID; leads && m.Voter && !after.Voter {
				w.coverage.add(leaderDemotedItself)
			}
			continue
		}
		w.coverage.add(memberRemoved)
		if l.id == m.ID && l.groups[at].Role().Role == raft.Leader {
			w.coverage.add(leaderRemovedItself)
		}
	}
	for _, m := range now.Configuration.Members {
		if _, was := before.Configuration.Member(m.ID); !was &&
			slices.ContainsFunc(w.laws.members[at].committed, func(e raft.ConfigurationEntry) bool {
				_, known := e.Configuration.Member(m.ID)
				return known
			}) {
			w.coverage.add(removedNodeAdded)
		}
	}
	for _, e := range w.laws.members[at].open {
		if e.ID.Index <= now.ID.Index && e.ID != now.ID {
			w.coverage.add(changeTruncated)
		}
	}
}

// promoted counts a learner that was promoted automatically.
func (w *World) promoted(m raft.Member, now *raft.ConfigurationEntry) {
	w.coverage.add(learnerPromoted)
	if m.Replaces == raft.None {
		return
	}
	if old, is := now.Configuration.Member(m.Replaces); (!is || old.Leaves) &&
		!w.hosts[w.number(m.Replaces)].isHealthy() {
		w.coverage.add(lostNodeReplaced)
	}
}

// joint reports whether a replica's active configuration is joint.
func (l *host) joint(at int) bool { return l.groups[at].Members().Configuration.Joint }

// countInterrupted counts the situations that the node's crash interrupts.
func (l *host) countInterrupted() {
	for at, g := range l.groups {
		if g.Ledger().Format() != g.Format() {
			l.world.coverage.add(crashedWhileRaising)
		}
		if !l.joint(at) {
			continue
		}
		l.world.coverage.add(crashedWhileJoint)
		if g.Role().Role == raft.Leader {
			l.world.coverage.add(leaderCrashedWhileJoint)
		}
	}
}

// checkTransferTarget checks that the target of a leadership transfer is a voter.
func (k *laws) checkTransferTarget(l *host, at int, to raft.NodeID) {
	votes := func(e raft.ConfigurationEntry) bool { return e.Configuration.IsVoter(to) }
	if m := &k.members[at]; !slices.ContainsFunc(m.committed, votes) && !slices.ContainsFunc(m.open, votes) {
		k.world.violate(fmt.Errorf("law 7: %s asks %s to take over group %d, which has no vote", l.id, to, at+1))
	}
}
