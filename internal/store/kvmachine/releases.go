package kvmachine

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// releaseHints tell WouldRelease which of the leader's own entries are meant for a full disk.
type releaseHints struct {
	// moves is set if the current moves were planned to fit there.
	moves atomic.Bool
	// routine is the revision of the last periodic compaction.
	routine atomic.Uint64
}

// NoteRoutineCompaction keeps a periodic compaction out of the log's reserve, which a series of them
// would use up. One that discards all history has no successor, and is accepted.
func NoteRoutineCompaction(m *Machine, to model.Revision) { m.releasing.routine.Store(uint64(to)) }

// Releases implements statemachine.Releaser. It accepts transactions that only delete or trim streams or set
// their retention, compactions, moves, and the index entry that the leader proposes when the others are not
// getting through. It also accepts the change of one role, because a group is dropped only after its rules.
func (m *Machine) Releases(body []byte) bool {
	var c command
	if c.decode(body, FormatMoves) != nil {
		return false
	}
	switch c.kind {
	case commandCompact, commandCopy, commandMove, commandConsumed:
		return true
	case commandAccess:
		return c.setsOneRole()
	}
	const maxTxnBytes = 4 << 10
	other := func(op model.Op) bool {
		return op.Kind != model.OpDeleteStream && op.Kind != model.OpSetRetention && op.Kind != model.OpTrimStream
	}
	return c.index.releases || (len(c.txn.Success) > 0 && len(body) <= maxTxnBytes &&
		!slices.ContainsFunc(c.txn.Success, other) && !slices.ContainsFunc(c.txn.Failure, other))
}

// WouldRelease implements statemachine.Releaser. A transaction has to delete or trim a stream that holds
// messages, or lower one of its limits. A role has to shrink.
func (m *Machine) WouldRelease(body []byte) bool {
	var c command
	if c.decode(body, FormatMoves) != nil {
		return false
	}
	switch c.kind {
	case commandCompact:
		newest := m.Revision()
		routine := uint64(c.revision) == m.releasing.routine.Load()
		return c.revision > m.Compacted() && (c.revision == newest || (c.revision < newest && !routine))
	case commandCopy, commandMove:
		return m.releasing.moves.Load()
	case commandConsumed:
		return true
	case commandAccess:
		return c.setsOneRole() && m.shrinksRole(c.access[0])
	}
	shortens := func(op model.Op) bool {
		view, err := Stream(m, op.Stream)
		was, now := view.Info.Retention, op.Retention
		return err == nil && view.Info.First < view.Info.Next && (op.Kind == model.OpDeleteStream ||
			(op.Offset > view.Info.First && op.Offset <= view.Info.Next) ||
			(now.RemoveConsumed && !was.RemoveConsumed) ||
			isLower(now.KeepFor, was.KeepFor) || isLower(now.KeepBytes, was.KeepBytes))
	}
	return c.index.releases ||
		slices.ContainsFunc(c.txn.Success, shortens) || slices.ContainsFunc(c.txn.Failure, shortens)
}

func (c *command) setsOneRole() bool {
	return len(c.access) == 1 && c.access[0].Kind == kvop.AccessRole && c.access[0].Record != nil
}

func (m *Machine) shrinksRole(change access.Change) bool {
	role, found := m.Access().Role(change.Name)
	return found && len(change.Record) < len(access.SetRole(role).Record)
}

// isLower compares two limits, of which 0 means none.
func isLower[T time.Duration | uint64](limit, than T) bool {
	return limit != 0 && (than == 0 || limit < than)
}

// pendingHoldsLog reports whether pending rows keep log that indexing them would release, or let expire.
func (c *committedStreams) pendingHoldsLog() bool {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return slices.ContainsFunc(c.rows, func(row journalRow) bool {
		if row.stream == nil {
			return true
		}
		info := &row.stream.committed.info
		indexed := row.stream.committed.index.End.Offset
		return info.Generation == 0 || info.First > indexed || isLower(info.Retention.KeepBytes, info.Bytes) ||
			(info.First == indexed && info.Retention.KeepFor > 0)
	})
}
