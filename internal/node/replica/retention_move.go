package replica

import (
	"time"

	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// mover is a Maintainer that can raise its machine's floor, by copying the retained data to the end of
// the log (docs/internals/adr/0010-streams.md).
type mover interface {
	// Allowance returns how many bytes of log the machine may hold back. It must not block.
	Allowance() uint64
	// LastWrite returns an index after which no entry has added or removed data. It must not block.
	LastWrite() raft.Index
	// NextMove returns the next entry to propose, so that the floor rises to below. Without an entry,
	// it returns when to ask again. previous is the outcome of the last entry, or zero at the start
	// and after a failure. If disks are full, it moves only what fits into their reserve. It reads the
	// log, and so runs on the snapshots loop.
	NextMove(below raft.Index, previous model.Proposed, full bool) (entry []byte, wait time.Duration, err error)
}

const (
	// moveFormat is the entry format that the entries of a mover need.
	moveFormat = 8
	// moveWarningPause is the least time between two reports of a failed move.
	moveWarningPause = time.Minute
)

// moves proposes the entries of a leader's mover, one at a time. Raft loop.
type moves struct {
	d *driver
	// heldBack: at the last check, the floor prevented a trim. needed: it held back more than its allowance.
	heldBack, needed bool
	// checkedAt is the time of that check, and applied the machine's index then.
	checkedAt raft.Monotonic
	applied   uint64
	// preparing: the snapshots loop has not returned the next entry yet.
	preparing bool
	// proposed is the last entry, until its outcome is handed to the mover.
	proposed *request.Pending
	// notBefore is when the next entry may be prepared, and quietUntil when the next failure is logged.
	notBefore, quietUntil raft.Monotonic
}

// due returns when to check again. A group that has become quiet needs that too.
func (m *moves) due() raft.Monotonic {
	n := m.d.r.Node
	switch {
	case !m.heldBack || !m.d.leads() || m.d.r.Failed():
		return raft.Forever
	case m.needed:
		return max(n.TicksAfter(m.checkedAt, 1), m.notBefore)
	case m.d.r.progress.commit.Load() > m.applied:
		return n.TicksAfter(m.checkedAt, retentionTicks)
	}
	return raft.Forever
}

// check continues to move if the floor is too far below limit, up to which the leader could otherwise trim.
func (m *moves) check(limit raft.Index) {
	r := m.d.r
	m.checkedAt = r.Node.Opts.Clock.Monotonic()
	m.applied = r.progress.applied.Load() // first: the floor is published before it
	floor := raft.Index(r.progress.floor.Load())
	early := m.d.retention.cleanup.moveBelow
	m.heldBack = floor < max(limit, early) && r.opts.Factory != nil
	if !m.needed { // The last move is over.
		m.proposed = nil
	}
	m.needed = false
	source := r.mover()
	if !m.heldBack || source == nil || r.CommittedFormat() < moveFormat {
		return
	}
	below := max(m.allowedFloor(source, limit), early)
	full := r.space.lacking.Load() || r.relieving()
	if full {
		below = limit
	}
	m.needed = floor < below
	if m.needed && !m.preparing && m.checkedAt >= m.notBefore && r.roles.load().Ready {
		m.step(source, below, full)
	}
}

// allowedFloor returns the lowest floor that needs no move, if the log could otherwise be trimmed up to limit.
func (m *moves) allowedFloor(source mover, limit raft.Index) raft.Index {
	r := m.d.r
	end := r.snapshots.newest().end
	end -= min(end, m.d.retention.keepBytes())
	end -= min(end, source.Allowance())
	return min(limit, r.Ledger.IndexAt(raft.Position(end)))
}

func (r *Replica) mover() mover {
	for i := range r.maintainers {
		if maintainer := r.maintainers[i].Load(); maintainer != nil {
			if m, ok := (*maintainer).(mover); ok {
				return m
			}
		}
	}
	return nil
}

// step asks for the next entry, once the outcome of the last one is known.
func (m *moves) step(source mover, below raft.Index, full bool) {
	r := m.d.r
	var previous model.Proposed
	if m.proposed != nil {
		outcome, known, err := m.proposed.Poll()
		if !known {
			return
		}
		m.proposed = nil
		if err != nil {
			m.fail(err)
			return
		}
		previous = outcome
	}
	m.preparing = true
	r.Node.snapshots.tell(prepareMove{r, source, below, previous, full})
}

// finishStep proposes the entry that step has asked for, if there is one.
func (m *moves) finishStep(next movePrepared) {
	m.preparing = false
	m.notBefore = m.d.r.Node.Opts.Clock.Monotonic().Add(next.wait)
	if next.err != nil {
		m.fail(next.err)
	} else if next.entry != nil {
		m.proposed = m.d.proposeLast(next.entry, next.checksum)
	}
}

// proposeLast queues an entry after the callers' proposals. It returns nil if that is not possible.
func (d *driver) proposeLast(entry []byte, checksum uint64) *request.Pending {
	r := d.r
	p := r.Node.pendings.Get(raft.KindData, entry, checksum)
	if pushed, _ := r.proposals.PushIf(p, d.leads); !pushed {
		p.Recycle()
		return nil
	}
	r.raftLoop.work.Add(r)
	return p
}

func (m *moves) fail(err error) {
	now := m.d.r.Node.Opts.Clock.Monotonic()
	m.notBefore = max(m.notBefore, now.Add(failurePause))
	if now >= m.quietUntil {
		m.quietUntil = now.Add(moveWarningPause)
		m.d.r.Log.Warn("old messages keep the log from being trimmed, and can't be moved now", "err", err)
	}
}
