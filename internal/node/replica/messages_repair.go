package replica

import (
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
)

// Messages to the snapshots loop about the repair of logs.
type (
	// repairClosedLog takes on the repair of a log that can't be opened.
	repairClosedLog struct{ repair *logRepair }
	// repairOpenLog begins to repair a running replica's log.
	repairOpenLog struct {
		r      *Replica
		damage *ledger.CorruptionError
	}
	// repairStepped has the outcome of a step that the syncer has run.
	repairStepped struct {
		repair *logRepair
		done   bool
		err    error
	}
	// repairAsked is a peer's request for a part of a log. It counts in snapshots.queuedCopies.
	repairAsked struct {
		from raft.NodeID
		head callHead
		body []byte
	}
	// repairAnswered is a peer's answer to such a request.
	repairAnswered repairAsked
	// abandonRepair ends the repair of a group's log, and then calls done.
	abandonRepair struct {
		group raft.GroupID
		done  func()
	}
)

func (m repairClosedLog) handle(s *snapshots) { s.repairs.logs = append(s.repairs.logs, m.repair) }
func (m repairOpenLog) handle(s *snapshots)   { s.repairs.beginOpen(m.r, m.damage) }
func (m repairStepped) handle(s *snapshots)   { s.repairs.handleStep(m.repair, m.done, m.err) }
func (m repairAnswered) handle(s *snapshots)  { s.repairs.takeAnswer(m.from, &m.head, m.body) }

func (m repairAsked) handle(s *snapshots) {
	defer s.queuedCopies.Add(-1)
	s.node.answerCall(m.from, repairAnswerHead(m.head), s.repairs.answer(m.from, &m.head, m.body))
}

func (m abandonRepair) handle(s *snapshots) {
	s.repairs.abandonLogs(m.group)
	m.done()
}

// Messages to the snapshots loop about the repair of engines, and of the node's own files.
type (
	// engineDamaged begins to repair a group's engine. closed says that the group waits for that to be opened.
	engineDamaged struct {
		opts   config.GroupOptions
		cause  error
		closed bool
	}
	// engineDiscarded says that a group's engine has been set aside, and that its files are still to be removed.
	// interrupted says that an earlier run did so: each group on that engine then reports it.
	engineDiscarded struct {
		opts        config.GroupOptions
		interrupted bool
	}
	// journalDamaged repairs the journal.
	journalDamaged struct{ damage error }
	// nodeFileRewritten has the outcome of the node file's repair.
	nodeFileRewritten struct{ damage, err error }
)

func (m engineDamaged) handle(s *snapshots) {
	e := s.repairs.beginEngine(m.opts, m.cause)
	if m.closed {
		e.closed = append(e.closed, m.opts.ID)
	}
}

func (m engineDiscarded) handle(s *snapshots) {
	x := &s.repairs
	same := func(e *engineRepair) bool { return sharesEngine(&e.opts, &m.opts) }
	if !m.interrupted || !slices.ContainsFunc(x.engines, same) {
		x.engines = append(x.engines, &engineRepair{opts: m.opts, discarded: true})
	}
}

func (m journalDamaged) handle(s *snapshots) {
	s.repairs.finishOwnFile(m.damage, s.node.files.Repair())
}
func (m nodeFileRewritten) handle(s *snapshots) { s.repairs.finishOwnFile(m.damage, m.err) }
