package table

import (
	"errors"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// A stale read may see a revision that is older than the program's schema. This file checks the schema at that
// revision, which needs no quorum.

// errOutdated ends a stale snapshot at which the rows may not have their declared form yet; see restartAfter.
var errOutdated = errors.New("table: a migration had not finished on the replica; read again")

// checkedSchema says which stale reads need no check: those at revision since or later, of rows that were written
// below revision below. A client's next read may reach an older replica, so a check holds for no earlier revision.
type checkedSchema struct {
	since, below model.Revision
	// migrations is how many the table had declared.
	migrations int
}

// mayBeStale reports whether a source may lack writes that completed before its read began.
func mayBeStale(from source) bool { return kvop.AllowsStale(from.level()) && from.restarts() == 0 }

// bypass returns a source for reads that may be denied, which would fail a transaction. It has the revision of a
// stale source, which must have been read, and otherwise the latest.
func bypass(from source) *snapshot {
	ctx, db := from.store()
	s := &snapshot{ctx: ctx, db: db}
	if mayBeStale(from) {
		s.asked = from.level()
		s.revision, _ = from.at() // Only a first read can fail.
		s.pinned = true
	}
	return s
}

// checkWholeSchema is checkSchema for all rows. It does nothing unless the source may be stale.
func (t *core) checkWholeSchema(from source) error {
	if !mayBeStale(from) {
		return nil
	}
	at, err := from.at()
	if err != nil {
		return err
	}
	return t.checkSchema(from, at)
}

// checkSchema is checkEncoding for a stale source. It also ends the source if a migration is unfinished there:
// Prepare may have returned already, and the program then expects every row in its new form.
func (t *core) checkSchema(from source, written model.Revision) error {
	checked := t.stateAt(from).checkedSchema.Load()
	if checked == nil || checked.migrations != len(t.declaredMigrations()) {
		return t.readSchema(from, written)
	}
	if s, ok := from.(*snapshot); ok && !s.pinned {
		return nil // The check follows the first rows, which saves a client a round trip.
	}
	at, err := from.at()
	if err != nil || (at >= checked.since && written < checked.below) {
		return err
	}
	return t.readSchema(from, written)
}

// readSchema is the read of checkSchema.
func (t *core) readSchema(from source, written model.Revision) error {
	at, err := from.at()
	if err != nil {
		return err
	}
	checked := checkedSchema{since: at, migrations: len(t.declaredMigrations())}
	schema := bypass(from)
	checked.below, err = t.readEncoding(schema, written)
	unfinished := false
	if err == nil {
		var pending []migration
		pending, err = t.pendingMigrations(schema)
		// A user who may not read a migration's record can't tell that it has finished.
		unfinished = len(pending) > 0 || errors.Is(err, fault.ErrPermanent)
	}
	_, isSnapshot := from.(*snapshot)
	switch {
	case unfinished && isSnapshot:
		return errOutdated
	case unfinished, errors.Is(err, model.ErrCompacted) && !isSnapshot: // A transaction hasn't seen this read fail.
		return from.restart()
	case err == nil:
		t.stateAt(from).checkedSchema.Store(&checked)
	}
	return from.fail(err)
}

// restartAfter moves a stale snapshot to the latest revision if that avoids err, and reports whether it has.
// A replica that catches up can skip or compact the revision that it has just served.
// REQUIRES: the read has yielded no row.
func restartAfter(from source, err error) bool {
	s, ok := from.(*snapshot)
	if !ok || !mayBeStale(s) || (err != errOutdated && !errors.Is(err, model.ErrCompacted)) {
		return false
	}
	return s.restart() == nil
}
