package table

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/txscope"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

const maxMigrations = 1024

type migration struct {
	name   string
	change func(key, value any) error
	// convert, if set, takes the place of change. It returns the new value of a stored row.
	convert func(key any, row model.Item) (any, error)
	// old is the codec with which convert reads a row.
	old rowCodec
}

// ErrDeleteRow is returned by the function of a migration to delete the row. The migration continues.
var ErrDeleteRow = errors.New("table: delete this row")

// Migrate declares a migration, and returns t. [Prepare] runs each migration once per store, in the
// order of the declarations.
//
// A migration passes over the table in key order, and calls change to modify each row. The rows keep
// their TTLs, and the fields that V lacks. One call's result is stored for each row, even across crashes,
// but change may be called again after a conflict, so it must have no side effects. An error stops the
// migration, and the next Prepare resumes it. Rows that are written after the migration has passed
// their key are not migrated. If the first write of a program finds the table empty, its migrations count
// as done. To delete a row, return [ErrDeleteRow].
//
// The name identifies the migration in the store, and follows the rules for index names. Migrate panics
// if the name is invalid or taken, or if t already has 1,024 migrations.
//
//go:noinline
func (t *Table[K, V]) Migrate(name string, change func(key K, value *V) error) *Table[K, V] {
	t.core.addMigration(migration{
		name:   name,
		change: func(key, value any) error { return change(key.(K), value.(*V)) },
	})
	return t
}

func (t *core) addMigration(m migration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	err := tablecatalog.CheckName(m.name)
	if slices.ContainsFunc(t.migrations, func(other migration) bool { return other.name == m.name }) {
		err = errors.New("it is declared twice")
	} else if len(t.migrations) == maxMigrations {
		err = fmt.Errorf("a table can have at most %d migrations", maxMigrations)
	}
	if err != nil {
		panic(fmt.Sprintf("table %s: migration %q: %v", t.name, m.name, err))
	}
	t.migrations = append(t.migrations, m)
}

func (t *core) declaredMigrations() []migration {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.migrations
}

func (t *core) migrationKey(m migration) []byte { return []byte(t.name + "/migration/" + m.name) }

// skipMigrationsIfEmpty completes the migrations of an empty table before a program's first put, as Prepare would.
// The row already has the new form, and a later Prepare would migrate it again.
func (t *core) skipMigrationsIfEmpty(tx *txn.Tx) error {
	migrations := t.declaredMigrations()
	if len(migrations) == 0 {
		return nil
	}
	store := t.stateAt(inTx{tx})
	// A put that writes the catalog may be the first since another program has dropped the table.
	checked := store.hasWritten.Load() && !txscope.Of(tx).Buffer.Wrote(t.catalogKey)
	if checked || hasWritten(tx, t) {
		return nil
	}
	if converts, err := t.mustConvert(inTx{tx}); err != nil {
		return err
	} else if converts { // The conversion would take the new row for an old one.
		return fmt.Errorf("table %s: %w: %w", t.name, ErrEncodingMismatch, errUnconverted)
	}
	noteWritten(tx, t)
	tx.OnCommit(func(model.Revision) { store.hasWritten.Store(true) })
	for _, m := range migrations {
		at, err := readProgress(inTx{tx}.untracked(), t.migrationKey(m))
		if err != nil {
			return err
		}
		if at.Done {
			continue
		}
		if empty, err := isEmpty(inTx{tx}, t.rows); !empty || err != nil {
			return err
		}
		at.Done = true
		writeProgress(tx, t.migrationKey(m), at)
	}
	return nil
}

// pendingMigrations returns the declared migrations that have not finished.
func (t *core) pendingMigrations(from source) (pending []migration, _ error) {
	for _, m := range t.declaredMigrations() {
		at, err := readProgress(from, t.migrationKey(m))
		if err != nil {
			return nil, err
		}
		if !at.Done {
			pending = append(pending, m)
		}
	}
	return pending, nil
}

// migrate runs what remains of a migration. Each batch commits its rows together with its position.
func (t *core) migrate(ctx context.Context, db model.DB, m migration, report func(rows int)) error {
	key := t.migrationKey(m)
	return inBatches(ctx, db, 0, func(tx *txn.Tx, limit *batchLimit) (more bool, err error) {
		at, err := readProgress(inTx{tx}, key)
		if err != nil || at.Done {
			return false, err
		}
		if m.convert != nil && at.Rows == 0 {
			if err := t.forgetErased(tx); err != nil {
				return false, err
			}
		}
		at.Checked = nil
		earlier := at.Rows
		for item, err := range tx.Range(startingAt(t.rows, at.Next, limit.size)) {
			if err == nil {
				err = t.migrateRow(tx, m, item, limit)
			}
			// A conversion that has begun goes right up to a bad row, so that a put can replace that one.
			stopsShort := m.convert != nil && 0 < earlier && earlier < at.Rows
			if err != nil && stopsShort && tx.Err() == nil {
				more = true
				break
			}
			if err != nil {
				return false, err
			}
			at.pass(t.rowKey(item.Key))
			if limit.reached() {
				more = true
				break
			}
		}
		at.Done = !more
		writeProgress(tx, key, at)
		tx.OnCommit(func(model.Revision) { report(at.Rows) })
		return more, nil
	})
}

// migrateRow also migrates a row that has expired, because the clock may be wrong.
func (t *core) migrateRow(tx *txn.Tx, m migration, item model.Item, limit *batchLimit) error {
	register := t.register
	if m.convert != nil {
		register = t.registerConverted
	}
	c, err := t.readAnyCatalog(inTx{tx})
	if err != nil {
		return err
	}
	data, err := t.migrated(c, m, item)
	limit.add(max(len(item.Value), len(data))) // A migration may make small rows large.
	if errors.Is(err, ErrDeleteRow) {
		return t.delete(tx, item.Key)
	}
	if err != nil || bytes.Equal(data, item.Value) {
		return err
	}
	c, err = register(tx)
	if err != nil {
		return err
	}
	changes, err := t.planMigrated(tx, c, item, data)
	if err != nil {
		return err
	}
	return t.writeRow(tx, c, item.Key, data, item.Lease, changes)
}

// planMigrated is planIndexes for a migration that replaces a stored row with data. It writes nothing.
func (t *core) planMigrated(tx *txn.Tx, c catalog, item model.Item, data []byte) ([]entryChange, error) {
	return t.planIndexes(tx, c, item.Key, data, func(tx *txn.Tx, x *index, change *entryChange) error {
		expired, err := t.isExpired(inTx{tx}, change.rowKey, item.Lease)
		if err != nil || expired || !change.record.Maintained() {
			return err
		}
		// The builds that follow the migrations check the rows that have no entries.
		_, err = t.checkEntries(tx, x, change)
		return err
	})
}

// mayRewrite reports whether one of the migrations would change a row, delete it or fail on it. It writes nothing.
func (t *core) mayRewrite(migrations []migration, item model.Item) bool {
	return slices.ContainsFunc(migrations, func(m migration) bool {
		data, err := t.migrated(catalog{}, m, item) // The catalog can only turn a change into an error.
		return err != nil || !bytes.Equal(data, item.Value)
	})
}

// migrated returns a row as a migration leaves it.
func (t *core) migrated(c catalog, m migration, item model.Item) ([]byte, error) {
	if m.convert != nil {
		return t.converted(m, item)
	}
	return t.changed(c, m, item)
}

// changed returns a row as a migration's change leaves it, with the fields that V lacks.
func (t *core) changed(c catalog, m migration, item model.Item) ([]byte, error) {
	row := t.decode(item)
	if row.err != nil {
		return nil, row.err
	}
	if err := m.change(row.key, t.localize(row.value)); err != nil {
		if !isInteger(row.key) { // The store's key is readable, and programs look for this text.
			return nil, &rowError{storeKey: item.Key, err: err}
		}
		return nil, t.errorOfRow(item.Key, err)
	}
	data, err := t.encode(item.Key, row.value)
	if err != nil || !row.unknown {
		return data, err
	}
	return t.keepUnknown(c, item, data)
}
