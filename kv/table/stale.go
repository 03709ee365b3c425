package table

import (
	"cmp"
	"errors"

	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// A stale read may see a revision that is older than the program's schema. This file checks the schema at that
// revision, which needs no quorum.

// errRestarted tells a query or a get outside a transaction to start again, because its snapshot has moved on to the
// latest revision. It comes before the first row, and only once.
var errRestarted = errors.New("table: the read starts again at the latest revision")

// checkedSchema says which stale reads need no check: those at revision since or later, of rows that were written
// below revision below. A client's next read may reach an older replica, so a check holds for no earlier revision.
type checkedSchema struct{ since, below model.Revision }

// mayBeStale reports whether a source may lack writes that completed before its read began.
func mayBeStale(from source) bool { return from.level().OfReplica() && from.restarts() == 0 }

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

// checkSchema is checkEncoding for a stale source. It also restarts the source if a migration is unfinished there:
// Prepare may have returned already, and the program then expects every row in its new form.
func (t *core) checkSchema(from source, written model.Revision) error {
	checked := t.stateAt(from).checkedSchema.Load()
	s, isSnapshot := from.(*snapshot)
	switch {
	case isSnapshot && s.schemaChecked:
		return nil // A query that has yielded rows must not start again.
	case isSnapshot && !s.pinned && checked != nil:
		return nil // The check follows the first rows, which saves a client a round trip.
	}
	at, err := from.at()
	if err == nil && (checked == nil || at < checked.since || written >= checked.below) {
		err = t.readSchema(from, written)
	}
	if isSnapshot {
		s.schemaChecked = err == nil
	}
	return err
}

// readSchema is the read of checkSchema.
func (t *core) readSchema(from source, written model.Revision) error {
	schema := bypass(from)
	below, err := t.readEncoding(schema, written)
	var pending []migration
	if err == nil {
		pending, err = t.pendingMigrations(schema)
		if errors.Is(err, fault.ErrPermanent) { // The user may not read the migrations' records.
			err = nil
		}
	}
	// A transaction is retried for a compaction only if one of its own reads has met it.
	if len(pending) > 0 || errors.Is(err, model.ErrCompacted) {
		return cmp.Or(from.restart(), errRestarted)
	}
	if err == nil {
		t.stateAt(from).checkedSchema.Store(&checkedSchema{since: schema.revision, below: below})
	}
	return from.fail(err)
}
