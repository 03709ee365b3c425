package archive

import (
	"context"
	"time"

	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
)

// Once a wrong clock has put a log's time ahead, all entries carry that time until it has come. For those, the
// backups' times have to do. They come from one machine's clock too, so they count only if this machine agrees that
// the log's time is wrong.

// inFuture reports whether an entry's time is too far ahead of this machine's clock to be right.
func inFuture(nanoseconds int64) bool { return time.Until(timeOf(nanoseconds)) > writerSkew }

// lastMisdated returns the last entry that is dated after the target, but was backed up by then, or 0. next is the first
// entry that is dated after the target, and from is its file. If its time is in doubt, the reader becomes Stale.
func (r *Reader) lastMisdated(ctx context.Context, next *ledger.Record, from file) (last raft.Index, _ error) {
	if r.until.After(time.Now()) {
		return 0, nil // The target is itself one of the log's times.
	}
	if copied, ok := runStart(from.Name); ok && next.Time-copied > int64(writerSkew) {
		r.Stale = true
	}
	if !inFuture(next.Time) {
		return 0, nil
	}
	r.Stale = true
	for p, err := range r.archive.walk(ctx, r.log, next.ID.Index-1) {
		if err != nil && !isDamage(err) { // Damage matters only if Records reaches it.
			return 0, err
		}
		if copied, ok := runStart(p.File.Name); ok && !r.beyond(copied) {
			last = max(last, p.End.Index)
		}
	}
	return last, nil
}

// validFrom returns the first time at which the group had a checkpoint's state.
func (c *checkpoint) validFrom() int64 {
	if inFuture(c.From) {
		return min(c.From, c.Taken)
	}
	return c.From
}

// reaches reports whether a restore to t can begin at a checkpoint.
func (c *checkpoint) reaches(t time.Time) bool {
	if t.After(time.Now()) { // It is one of the log's times.
		return !t.Before(timeOf(c.From))
	}
	return !t.Before(timeOf(c.validFrom()))
}

// copySkew is how much later than the start of its backup an entry may be dated, and still show when its cluster ran.
// An automatic restore waits longer than that after a crash.
const copySkew = 5 * time.Second

// active returns Series.Active. It must not depend on the present time: once a misdated entry's time had come, a
// lost cluster would seem to have written after its restore.
func (s *series) active() time.Time {
	latest := s.Until
	for _, g := range s.Groups {
		latest = max(latest, last(g.Chains).active())
	}
	return timeOf(latest)
}

func (c *chain) active() int64 {
	if c.Until > c.End.Time { // It is the time of a backup.
		return c.Until
	}
	copied := last(c.Checkpoints).Taken
	if len(c.Log) > 0 {
		started, _ := runStart(last(c.Log).File.Name)
		copied = max(copied, started)
	}
	switch lead := time.Duration(c.End.Time - copied); {
	case lead <= copySkew:
		return c.End.Time
	case lead <= writerSkew:
		return copied // The entry may have been appended during a slow backup.
	}
	return 0 // The copy is no sign of life either: a node that starts over adds its old entries.
}
