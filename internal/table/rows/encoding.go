package rows

import (
	"context"
	"errors"
	"math"

	"github.com/ledgerkv/ledgerkv/internal/api/scan/paging"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/table/schema"
	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// CheckEncoding is the check of ReadCatalog for a read that needs no catalog, of rows that were
// written up to a revision. It reads the catalog only until that has an encoding.
func (t *Table) CheckEncoding(ctx context.Context, db model.DB, written model.Revision) error {
	state := t.stores.Of(db)
	if uint64(written) < state.checkedBelow.Load() {
		return nil
	}
	below, err := t.readEncoding(source.Latest(ctx, db), written)
	if err == nil {
		state.checkedBelow.Store(uint64(below))
	}
	return err
}

// readEncoding is the read of CheckEncoding. Rows that were written below its result need no further check.
func (t *Table) readEncoding(from *source.Snapshot, written model.Revision) (below model.Revision, _ error) {
	ctx, db := from.Store()
	c, err := t.schema.ReadCatalog(from)
	switch {
	case errors.Is(err, schema.ErrEncodingMismatch):
		return 0, err
	case fault.IsPermanent(err):
		// The user may have the right to read only rows. Unlike such a user, a store that has closed or failed also
		// refuses a read that needs no right. Its rows must not skip the check of their encoding.
		if _, probe := db.Range(ctx, paging.NoKeys(model.Local)); probe != nil {
			return 0, probe
		}
		t.schema.StateAt(from).RowsOnly.Store(true)
		return written + 1, nil
	case err != nil && !errors.Is(err, schema.ErrBadCatalog):
		return 0, err
	}
	t.schema.StateAt(from).RowsOnly.Store(false)
	if err := t.owed.LookAtMigrations(from, c); err != nil {
		return 0, err
	}
	if !source.MayBeStale(from) {
		if t.schema.HasIndexWork(c) {
			t.preparer.PrepareOnce(ctx, db)
		}
		if c.Marked() && len(t.schema.Migrations()) > 0 { // Rows that nobody reads must not owe it for ever.
			t.preparer.MigrateSoon(ctx, db)
		}
	}
	if c.Encoding.Codec == "" {
		revision, err := from.At() // Reading the catalog has chosen it.
		return revision + 1, err
	}
	return math.MaxUint64, nil
}

// CheckEncodingAt is CheckEncoding for the store of a source, or checkSchema if the source may be stale.
func (t *Table) CheckEncodingAt(from source.Source, written model.Revision) error {
	if source.MayBeStale(from) {
		return t.checkSchema(from, written)
	}
	ctx, db := from.Store()
	return from.Fail(t.CheckEncoding(ctx, db, written))
}

// A stale read may see a revision that is older than the program's schema. What follows checks the schema at that
// revision, which needs no quorum.

// checkedSchema says which stale reads need no check: those at revision since or later, of rows that were written
// below revision below. A client's next read may reach an older replica, so a check holds for no earlier revision.
type checkedSchema struct {
	since, below model.Revision
	// migrations is how many the table had declared.
	migrations int
}

// CheckWholeSchema is checkSchema for all rows. It does nothing unless the source may be stale.
func (t *Table) CheckWholeSchema(from source.Source) error {
	if !source.MayBeStale(from) {
		return nil
	}
	at, err := from.At()
	if err != nil {
		return err
	}
	return t.checkSchema(from, at)
}

// checkSchema is CheckEncoding for a stale source. It also ends the source if a migration is unfinished there:
// Prepare may have returned already, and the program then expects every row in its new form.
func (t *Table) checkSchema(from source.Source, written model.Revision) error {
	checked := t.stores.At(from).checkedSchema.Load()
	if checked == nil || checked.migrations != len(t.schema.Migrations()) {
		return t.readSchema(from, written)
	}
	if s, ok := from.(*source.Snapshot); ok && !s.HasRevision() {
		return nil // The check follows the first rows, which saves a client a round trip.
	}
	at, err := from.At()
	if err != nil || (at >= checked.since && written < checked.below) {
		return err
	}
	return t.readSchema(from, written)
}

// readSchema is the read of checkSchema.
func (t *Table) readSchema(from source.Source, written model.Revision) error {
	at, err := from.At()
	if err != nil {
		return err
	}
	checked := checkedSchema{since: at, migrations: len(t.schema.Migrations())}
	snap := source.Bypass(from)
	checked.below, err = t.readEncoding(snap, written)
	unfinished := false
	if err == nil {
		var left []schema.Migration
		left, err = t.schema.UnfinishedMigrations(snap)
		// A user who may not read a migration's record can't tell that it has finished.
		unfinished = len(left) > 0 || errors.Is(err, fault.ErrPermanent)
	}
	_, isSnapshot := from.(*source.Snapshot)
	switch {
	case unfinished && isSnapshot:
		return source.ErrOutdated
	case unfinished, errors.Is(err, model.ErrCompacted) && !isSnapshot: // A transaction hasn't seen this read fail.
		return from.Restart()
	case err == nil:
		t.stores.At(from).checkedSchema.Store(&checked)
	}
	return from.Fail(err)
}
