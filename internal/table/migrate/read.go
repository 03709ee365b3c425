package migrate

import (
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/table/owed"
	"github.com/ledgerkv/ledgerkv/internal/table/schema"
	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// maySettle reports whether a reader may write unmigrated rows and start over.
func maySettle(from source.Source) bool {
	return !kvop.AllowsStale(from.Level()) && from.Restarts() < source.MaxRestarts
}

// Get reads a row in its migrated form. One that has expired, or that a migration deletes, is not found.
func (t *Table) Get(from source.Source, storeKey []byte) (model.Item, bool, error) {
	if keys := t.owed.SettledKeys(from, storeKey); keys != nil {
		if err := source.Prefetch(from, append(keys, storeKey)); err != nil {
			return model.Item{}, false, err
		}
	}
	item, found, err := t.rows.Get(from, storeKey)
	if err != nil || !found {
		return item, false, err
	}
	steps, unfinished, err := t.owed.OwedBy(from, item)
	if err != nil || len(steps) == 0 {
		return item, err == nil, err
	}
	ctx, db := from.Store()
	if schema.HasConversion(unfinished) { // No row may change before the conversion has been tried on all of them.
		if err := t.awaitPass(from); err != nil {
			return item, false, err
		}
		return t.Get(from, storeKey)
	}
	migrated := t.owed.MigrateInMemory(steps, item)
	outdated := false
	if migrated.Err == nil && maySettle(from) {
		done, err := t.settle(ctx, db, [][]byte{storeKey})
		outdated = done.outdates(1, err)
	}
	if len(unfinished) > 0 {
		t.preparer.MigrateSoon(ctx, db)
	}
	if outdated {
		if err := from.Restart(); err != nil {
			return item, false, err
		}
		return t.Get(from, storeKey)
	}
	return migrated.Item, !migrated.Deleted && migrated.Err == nil, migrated.Err
}

// awaitPass waits until the declared migrations have finished, and restarts the source.
func (t *Table) awaitPass(from source.Source) error {
	ctx, db := from.Store()
	if err := t.preparer.AwaitMigrations(ctx, db); err != nil {
		return from.Fail(err)
	}
	return from.Restart()
}

// UnmigratedRows returns the rows that a query has to take from memory. It first waits for any unfinished pass.
// If tracked is set, a transaction conflicts with the creation of another unmigrated row.
func (t *Table) UnmigratedRows(from source.Source, tracked bool) (owed.MigratedRows, error) {
	if len(t.owed.ExpectedAt(from)) == 0 {
		return nil, nil
	}
	s, err := t.owed.StateForRead(from)
	if err != nil {
		return nil, err
	}
	if unfinished := s.Unfinished(s.Expected); len(unfinished) > 0 {
		// A table that doesn't exist has no records, and a read must not create it.
		if empty, err := source.IsEmpty(from, t.schema.Rows); empty || err != nil {
			return nil, err
		}
		switch {
		case source.MayBeStale(from):
			err = from.Restart()
		case !t.schema.DeclaresMigration(unfinished[0].Name):
			err = fmt.Errorf("table %s: %w", t.schema.Name, unfinished[0].Refusal)
		default:
			err = t.awaitPass(from)
		}
		if err != nil {
			return nil, err
		}
		return t.UnmigratedRows(from, tracked)
	}
	unmigrated, restarted, err := t.SettleOrRead(from, s, tracked)
	if restarted && err == nil {
		return t.UnmigratedRows(from, tracked)
	}
	for row := range unmigrated.Sorted() {
		// The program is at fault, and can't tell what the row matches.
		if errors.Is(row.Err, schema.ErrEncodingMismatch) {
			return nil, row.Err
		}
	}
	return unmigrated, err
}

// SettleOrRead stores the marked rows and restarts the source, or else returns them.
func (t *Table) SettleOrRead(
	from source.Source, s owed.State, tracked bool,
) (_ owed.MigratedRows, restarted bool, _ error) {
	marks := from.Untracked()
	if _, isUpdate := source.AsUpdate(from); isUpdate && tracked {
		marks = from
	} else if !s.Marked {
		return nil, false, nil
	}
	unmigrated, err := t.owed.ReadUnmigrated(marks, s)
	// A row on which a migration fails stays marked, and must not cost every query a write.
	canMigrate := errors.Is(err, owed.ErrTooManyUnmigrated)
	for _, row := range unmigrated {
		canMigrate = canMigrate || row.Err == nil
	}
	if canMigrate && maySettle(from) {
		ctx, db := from.Store()
		if done, err := t.settleAll(ctx, db); done.outdates(len(unmigrated), err) {
			return nil, true, from.Restart()
		}
	}
	return unmigrated, false, err
}
