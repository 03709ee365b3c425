package replica

import (
	"time"

	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
)

// sweeper is a mover that searches its machine for retained data to release.
type sweeper interface {
	// Swept reports whether there is nothing to find until more entries are applied. It must not block.
	Swept() bool
	// Sweep continues the search by a bounded step, and returns an entry to propose, or nil. It finds the
	// same data again if the entry is lost. It reads the disk, and so runs on the snapshots loop.
	Sweep() (entry []byte, err error)
}

// sweepPause is the time between two steps of a sweeper.
const sweepPause = time.Second

// sweeps proposes the entries of a leader's sweeper, one at a time. Raft loop.
type sweeps struct {
	d *driver
	// checkedAt is the time of the last check, and applied the machine's index then.
	checkedAt raft.Monotonic
	applied   uint64
	// unfinished: the sweeper had work at that check. running: its step has not returned yet.
	unfinished, running bool
	// proposed is the last entry, or nil.
	proposed *request.Pending
	// quietUntil is when the next failure is logged.
	quietUntil raft.Monotonic
}

// due returns when to check again.
func (s *sweeps) due() raft.Monotonic {
	r := s.d.r
	changed := r.opts.Factory != nil && r.progress.commit.Load() > s.applied
	if (!s.unfinished && !changed) || !s.d.leads() || r.Failed() || r.mover() == nil {
		return raft.Forever
	}
	return s.checkedAt.Add(sweepPause)
}

// check starts the next step, if one is due.
func (s *sweeps) check() {
	r := s.d.r
	now := r.Node.Opts.Clock.Monotonic()
	if now < s.due() {
		return
	}
	s.checkedAt = now
	s.applied = r.progress.applied.Load()
	source, ok := r.mover().(sweeper)
	s.unfinished = ok && !source.Swept()
	if !s.unfinished || s.running || !r.roles.load().Ready {
		return
	}
	if s.proposed != nil {
		if _, known, _ := s.proposed.Poll(); !known {
			return
		}
		s.proposed = nil
	}
	s.running = true
	r.Node.snapshots.tell(sweep{r, source})
}

func (s *sweeps) finish(entry []byte, err error) {
	s.running = false
	if entry != nil {
		s.proposed = s.d.proposeLast(entry, ledger.BodyChecksum(entry))
	}
	if err != nil && s.checkedAt >= s.quietUntil {
		s.quietUntil = s.checkedAt.Add(moveWarningPause)
		s.d.r.Log.Warn("old messages can't be removed now", "err", err)
	}
}
