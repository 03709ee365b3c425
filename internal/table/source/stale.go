package source

import (
	"errors"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// ErrOutdated ends a stale snapshot at which the rows may not have their declared form yet; see RestartAfter.
var ErrOutdated = errors.New("table: a migration had not finished on the replica; read again")

// MayBeStale reports whether a source may lack writes that completed before its read began.
func MayBeStale(from Source) bool { return kvop.AllowsStale(from.Level()) && from.Restarts() == 0 }

// Bypass returns a source for reads that may be denied, which would fail a transaction. It has the revision of a
// stale source, which must have been read, and otherwise the latest.
func Bypass(from Source) *Snapshot {
	ctx, db := from.Store()
	s := Latest(ctx, db)
	if MayBeStale(from) {
		s.asked = from.Level()
		s.revision, _ = from.At() // Only a first read can fail.
		s.pinned = true
	}
	return s
}

// RestartAfter moves a stale snapshot to the latest revision if that avoids err, and reports whether it has.
// A replica that catches up can skip or compact the revision that it has just served.
// REQUIRES: the read has yielded no row.
func RestartAfter(from Source, err error) bool {
	s, ok := from.(*Snapshot)
	if !ok || !MayBeStale(s) || (err != ErrOutdated && !errors.Is(err, model.ErrCompacted)) {
		return false
	}
	return s.Restart() == nil
}
