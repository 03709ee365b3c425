package sim

import (
	"errors"
	"fmt"
	"math/rand/v2"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/base/memlimit"
	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node"
	nodemodel "github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// hooks returns the hooks that observe a server's node. They ignore a node that has lost power in
// the middle of a turn.
func (w *World) hooks(s *Server) node.Hooks {
	l := w.hosts[s.number]
	life := l.life
	dead := func() bool { return l.life != life || s.disk.Crashed() }
	return node.Hooks{
		RoleChanged: func(group node.GroupID, _ string, r node.RoleState) {
			if dead() || r.Err != nil {
				return
			}
			w.roleChanged(l, int(group)-1, r)
		},
		Failed: func(group node.GroupID, name string, err error) {
			if dead() {
				return
			}
			w.note(traceEntry{what: replicaFailed, lane: l.number, group: int(group) - 1, text: err.Error()})
			w.coverage.add(replicaStopped)
			if l.rotten {
				w.coverage.add(rotFound)
			}
			if !l.excused && !l.lost {
				w.violate(fmt.Errorf("%s: nothing was wrong with its disk: %w", s.id, err))
			}
		},
		Damaged: func(group node.GroupID, _ string, err error) {
			if !dead() && !l.excused && !l.lost && !l.corruption.struck[group-1] {
				w.violate(fmt.Errorf("%s reports damage, and nothing was wrong with its disk: %w", s.id, err))
			}
		},
		Repaired: func(_ node.GroupID, _ string, kind nodemodel.RepairKind) {
			w.coverage.addRepair(kind.String() + " repaired")
		},
		Image: func(group node.GroupID, event nodemodel.SnapshotEvent, index node.Index) {
			if dead() {
				return
			}
			w.onSnapshotEvent(l, int(group)-1, event, index)
		},
	}
}

func (w *World) roleChanged(l *host, at int, r node.RoleState) {
	seen := &l.seen[at]
	if r.Term < seen.term {
		w.violate(fmt.Errorf("law 6: %s went back from term %d to %d in group %d", l.id, seen.term, r.Term, at+1))
	}
	if r.Term > seen.term && w.Plan.Profile.CutDelicate > 0 && w.random.IntN(4) == 0 {
		w.maybeCutPowerSoon(l)
	}
	fresh := r.Role == raft.Leader && !(seen.term == r.Term && r.Ready)
	seen.term = r.Term
	w.note(traceEntry{what: roleChanged, lane: l.number, group: at, role: r.Role, term: r.Term, ready: r.Ready})
	if r.Ready && l.node != nil {
		w.laws.checkLeaderReady(l, at, r.Term)
	}
	if fresh && l.node != nil {
		w.checkLeaderHasSpace(l, at)
		w.laws.checkLeaderComplete(l, at, r.Term)
		w.coverage.add(leaderElected)
		if w.Plan.Lease > 0 {
			w.coverage.add(leaderElectedWithLeases)
		}
	}
}

// onSnapshotEvent traces, counts and checks a snapshot event.
func (w *World) onSnapshotEvent(l *host, at int, event nodemodel.SnapshotEvent, index node.Index) {
	words := [...]string{nodemodel.SnapshotMade: "made", nodemodel.SnapshotSent: "sent",
		nodemodel.SnapshotInstalled: "installed"}
	w.note(traceEntry{
		what: snapshotEvent, lane: l.number, group: at, text: fmt.Sprintf("snapshot at %d %s", index, words[event]),
	})
	if l.up() && l.joint(at) {
		switch event {
		case nodemodel.SnapshotSent:
			w.coverage.add(snapshotSentWhileJoint)
		case nodemodel.SnapshotInstalled:
			w.coverage.add(snapshotInstalledWhileJoint)
		}
	}
	switch {
	case event == nodemodel.SnapshotMade:
		if at == kvAt {
			l.checkSnapshotMade(index)
		}
		w.coverage.add(snapshotMade)
	case event == nodemodel.SnapshotSent:
		if at == kvAt {
			w.laws.noteSnapshotSent(l, index)
		}
		w.coverage.add(snapshotSent)
	case at == kvAt:
		w.laws.checkStillOnQuorum(l, at)
		w.laws.checkInstall(l, index)
		w.installedWithMessages(l, index)
		w.maybeCutPowerSoon(l)
		w.coverage.add(snapshotInstalled)
	default:
		w.laws.checkStillOnQuorum(l, at)
		w.maybeCutPowerSoon(l)
		w.coverage.add(baseReset)
	}
}

// sent checks a message that leaves a node (law 5): whatever it claims to be durable has to be.
func (w *World) sent(s *Server, to raft.NodeID, group raft.GroupID, m *raft.Message) {
	l, at := w.hosts[s.number], int(group)-1
	if group == catalog.GroupID {
		return // The observer has checked its votes.
	}
	if w.trace.record && (m.Type <= raft.MsgVoteResp || m.Type == raft.MsgTransfer) {
		no := ""
		if m.Reject {
			no = ", no"
		}
		w.show(traceEntry{
			what:  messageSent,
			lane:  l.number,
			peer:  w.number(to),
			group: at,
			text:  fmt.Sprintf("%s in term %d%s", m.Type, m.Term, no),
		})
	}
	if m.Type == raft.MsgTransfer && !m.Reject && at >= 0 && at < groupCount && l.fullSince[at] > 0 {
		w.coverage.add(leftForSpace)
	}
	if m.Type == raft.MsgHeartbeatResp && m.Commit != 0 && at >= 0 && at < groupCount {
		l.declinedAt[at] = w.Now()
	}
	if m.Type == raft.MsgHeartbeat && at >= 0 && at < groupCount {
		l.beats[at] = w.Now()
	}
	if s.node == nil || l.lost || s.disk.Crashed() || at < 0 || at >= groupCount {
		return
	}
	w.checkPromisesAfterRollback(l, at, m)
	if m.Type == raft.MsgPreVote {
		if _, is := w.laws.members[at].last().Configuration.Member(l.id); !is {
			w.coverage.add(removedNodeCampaigned)
		}
	}
	switch {
	case m.Type == raft.MsgAppendResp && !m.Reject:
		w.checkAckDurable(l, at, m)
	case m.Type == raft.MsgTransfer && !m.Reject:
		w.laws.checkTransferTarget(l, at, to)
	case m.Type == raft.MsgVote, m.Type == raft.MsgVoteResp && !m.Reject:
		w.checkVoteDurable(l, at, m)
	}
}

// checkAckDurable checks that an acknowledged entry would survive a power cut now.
func (w *World) checkAckDurable(l *host, at int, m *raft.Message) {
	log := l.node.Group(groupName(at)).Ledger()
	if term, err := log.TermAt(m.Last.Index); err != nil || term != m.Last.Term || m.Last.Index <= log.Base().ID.Index {
		return // it has been replaced since, or is part of the base
	}
	var rec ledger.Record
	var err error
	l.disk.Peek(func() { rec, err = log.Record(m.Last.Index) })
	if err != nil {
		return
	}
	if !l.durable(at, rec.Position, rec.End(), rec.Checksum) {
		w.violate(fmt.Errorf("law 5: %s acknowledges %s of group %d to %s before it is durable",
			l.id, m.Last, at+1, m.To))
	}
	w.checkTermDurable(l, at, m)
}

// checkTermDurable checks that the term of an acknowledgement would survive a power cut now. The
// acknowledgement promises that the node no longer follows leaders of earlier terms.
func (w *World) checkTermDurable(l *host, at int, m *raft.Message) {
	if m.Term <= l.ackedTerm[at] {
		return
	}
	in, err := l.durableState(at)
	if err != nil || in.State.Term < m.Term {
		w.violate(fmt.Errorf(
			"law 5: %s acknowledges %s of group %d in term %d, and a power cut would leave it in an earlier one (%v)",
			l.id, m.Last, at+1, m.Term, err))
	}
	l.ackedTerm[at] = m.Term
}

// checkVoteDurable checks that a vote would survive a power cut now.
func (w *World) checkVoteDurable(l *host, at int, m *raft.Message) {
	choice := m.To
	if m.Type == raft.MsgVote {
		choice = l.id
		if l.cameBackEmpty { // It answers any request, but checkElection checks that those votes don't count.
			w.violate(fmt.Errorf(
				"law 7: %s asks for votes in term %d of group %d with a directory that nobody has added",
				l.id, m.Term, at+1))
		}
	}
	in, err := l.durableState(at)
	if err != nil {
		w.violate(fmt.Errorf("law 5: %s votes in term %d of group %d, and a power cut would leave no group file: %w",
			l.id, m.Term, at+1, err))
		return
	}
	if in.State.Term < m.Term || (in.State.Term == m.Term && in.State.Vote != choice) {
		w.violate(fmt.Errorf(
			"law 5: %s votes for %s in term %d of group %d, and a power cut would leave the vote for %q in term %d",
			l.id, choice, m.Term, at+1, string(in.State.Vote), in.State.Term))
	}
}

// durableState returns a group's hard state as a power cut now would leave it. The other fields of
// the inspection are not meaningful.
func (l *host) durableState(at int) (*ledger.Inspection, error) {
	known := &l.groupFiles[at]
	version, _ := l.disk.Synced(groupFile(at))
	journal, _ := l.disk.Synced(journalFile)
	if known.says != nil && known.version == version && known.journal == journal {
		return known.says, nil
	}
	in, err := l.groupState(at, disk.Nothing)
	if err == nil {
		*known = groupFileState{version, journal, in}
	}
	return in, err
}

// groupState returns a group's hard state after a power cut now that keeps the given share of
// unsynced data.
func (l *host) groupState(at int, keep disk.Keep) (*ledger.Inspection, error) {
	left := l.disk.Crash(disk.Cut{Keep: keep, Only: groupFile(at)})
	if err := l.replay(left, groupFile(at)); err != nil {
		return nil, err
	}
	return ledger.Inspect(left, groupDir(at))
}

// recordedMachines creates the state machines of a World: the store, wrapped so that everything it
// applies is checked.
type recordedMachines struct {
	world *World
}

func (m *recordedMachines) of(server int, group raft.GroupID) (statemachine.Factory, func(*rand.Rand)) {
	make := MemoryMachines
	if m.world.Plan.holdsCommits() {
		make = holdingMachines
	} else if m.world.Plan.Model {
		make = ModelMachines
	}
	factory, crashed := make(server, group)
	if factory == nil {
		return nil, nil
	}
	return recordedFactory{factory, m, server}, crashed
}

type recordedFactory struct {
	statemachine.Factory
	all    *recordedMachines
	server int
}

// Open opens a machine whose applied entries are checked.
func (f recordedFactory) Open(p statemachine.Place) (statemachine.Machine, error) {
	if f.all.world.hosts[f.server].corruption.engine {
		return nil, errEngineDamaged
	}
	m, err := f.Factory.Open(p)
	if err != nil {
		return nil, err
	}
	kvmachine.TuneStreams(m.(*kvmachine.Machine), f.all.world.Plan.Streams.Tuning)
	if f.server%2 == 1 { // These nodes have no memory for two B-trees.
		budget := new(memlimit.Budget)
		noCaches := budget.Claim(0, func(int64) memlimit.Amount { return memlimit.Amount{} })
		meter := kvmachine.NewMeter(budget, noCaches, nil)
		meter.Watch(0, 1, 0)
		meter.Count(m.(*kvmachine.Machine))
	}
	return &recordedMachine{Machine: m.(*kvmachine.Machine), host: f.all.world.hosts[f.server]}, nil
}

var errEngineDamaged = fmt.Errorf("%w: %w", statemachine.ErrFailed, statemachine.ErrDamaged)

// Discard drops all machines; see statemachine.Discarder.
func (f recordedFactory) Discard() error {
	f.all.world.hosts[f.server].corruption.engine = false
	epochs, err := f.Epochs(kvAt+1, "")
	for _, epoch := range epochs {
		err = errors.Join(err, f.Drop(statemachine.Place{Group: kvAt + 1, Epoch: epoch}))
	}
	return err
}

// RemoveDiscarded has nothing to remove.
func (recordedFactory) RemoveDiscarded() error { return nil }

// recordedMachine is a store whose applied entries are checked.
type recordedMachine struct {
	*kvmachine.Machine
	host *host
	// uses is the quota usage after the last apply, under version usesOf of the access state.
	uses   []access.Use
	usesOf uint64

	snapshots snapshotRecord
}

// Apply applies entries and compares the results with those of other replicas. Every second node
// computes full results even if no caller waits for them.
func (m *recordedMachine) Apply(
	entries []statemachine.Entry, applied statemachine.Index, results []statemachine.Result,
) error {
	if m.host.corruption.engine {
		return errEngineDamaged
	}
	for i := range entries {
		entries[i].Unheard = entries[i].Unheard && m.host.number%2 == 1
	}
	var leases []model.LeaseStatus
	if m.host.world.Plan.Owners {
		leases = m.Leases()
	}
	err := m.Machine.Apply(entries, applied, results)
	if err == nil && m.host.world.Plan.Owners {
		m.host.world.checkOwners(m, leases, entries, results)
	}
	if err == nil {
		m.host.world.laws.checkApplied(m.host, entries, results)
		m.host.world.checkLeases(m)
		m.host.world.laws.leaseClock.applied(m.host.world, m.Machine, entries)
		m.host.world.checkQuotas(m)
		m.host.world.checkStreams(m)
		m.checkSnapshotBegun()
		m.foldOverflow()
	}
	return err
}
