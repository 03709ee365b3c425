package table

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

const (
	maxMigrations = 1024
	// maxMigrating limits the calls of a table's migrations that are in progress. A function that gets a row of its own
	// table migrates that row too, which would never end if rows refer to each other.
	maxMigrating = 4096
)

type migration struct {
	name   string
	change func(key, value any) error
	// convert, if set, takes the place of change. It returns the new value of a stored row.
	convert func(key any, row model.Item) (any, error)
	// old is the codec with which convert reads a row.
	old rowCodec
	// refusal, if set, takes the place of change in a retired migration.
	refusal error

	// The other fields are set in the work on one row, from its mark. update and chain take the place of all others.
	lacks  []string
	strict bool
	update *tablecatalog.Update
	chain  []migration
}

var errTooManyMigrating = fmt.Errorf("expected at most %d calls of migrations at a time; "+
	"a migration may be getting the row that it migrates", maxMigrating)

// ErrDeleteRow is returned by the function of a migration to delete the row. The migration continues.
var ErrDeleteRow = errors.New("table: delete this row")

// Migrate declares a migration, and returns t. [Prepare] runs each migration once per store, in the
// order of the declarations.
//
// A migration passes over the table in key order, and calls change to modify each row. The rows keep their TTLs, and
// the fields that V lacks. To delete a row, return [ErrDeleteRow]. An error stops the migration, and the next Prepare
// resumes it. In an empty table, a migration counts as done.
//
// This program never returns a row that lacks the migration, and its own puts are never migrated. A program without the
// migration is old, and the rows that it creates later are migrated too. After it has updated a row, a field that it
// lacks is derived again, if that still equals the result of change for the earlier row.
//
// One call's result is stored for each row, even across crashes. But change may be called again after a conflict or an
// old program's update, or for a reader that can't write, so it must have no side effects. It must not query t: a query
// waits for the pass, and fails once change has spent 30 s on one row.
//
// The store records the name, which follows the rules for index names, and the place in the order. So declare a new
// migration last, and replace a finished one by [Table.RetireMigration]. Otherwise the program's calls fail with
// ErrEncodingMismatch. Migrate panics if the name is invalid or taken, or if t already has 1,024 migrations.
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
	if declares(t.migrations, m.name) {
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

func (t *core) migrationKey(m migration) []byte { return []byte(t.migrationsPrefix() + m.name) }

// pendingMigrations returns the declared migrations that have not finished.
func (t *core) pendingMigrations(from source) (pending []migration, _ error) {
	for _, m := range t.declaredMigrations() {
		at, err := readProgress(from, t.migrationKey(m))
		if err != nil {
			return nil, err
		}
		if !at.Done && (m.refusal == nil || at.IsRecorded()) { // checkOrder judges one that was retired before it began.
			pending = append(pending, m)
		}
	}
	return pending, nil
}

// migrate runs what remains of a migration. Each batch commits its rows together with its position.
func (t *core) migrate(ctx context.Context, db model.DB, m migration, report func(rows int)) error {
	key := t.migrationKey(m)
	return inBatches(ctx, db, 0, func(tx *txn.Tx, limit *batchLimit) (more bool, err error) {
		at, err := t.resumePass(tx, m)
		if err != nil {
			return false, err
		}
		if at.Done {
			return false, nil
		}
		at.Checked = nil
		if more, err = t.migrateBatch(tx, m, &at, limit); err != nil {
			return false, err
		}
		if !more {
			at.Finish(tx.Revision())
		}
		writeProgress(tx, key, at)
		tx.OnCommit(func(model.Revision) { report(at.Rows) })
		return more, nil
	})
}

// resumePass returns the position of a migration, which it begins if necessary.
func (t *core) resumePass(tx *txn.Tx, m migration) (progress, error) {
	at, err := readProgress(inTx{tx}, t.migrationKey(m))
	if err != nil || at.Done {
		return at, err
	}
	if !at.Begun {
		if missing, err := t.isMissing(tx); missing || err != nil { // It was dropped, and must not come back.
			return progress{Done: true}, err
		}
		before, err := t.openCatalog(tx)
		if err != nil {
			return at, err
		}
		if _, err := t.recordDeclarations(tx, before); err != nil {
			return at, err
		}
		if err := t.beginMigrations(tx, before); err != nil {
			return at, err
		}
	}
	if m.convert != nil && at.Rows == 0 {
		if err := t.forgetErased(tx); err != nil {
			return at, err
		}
	}
	return readProgress(inTx{tx}, t.migrationKey(m))
}

// migrateBatch passes the next rows. It computes all new values before it writes the first, so that a client can read
// what their indexes need in one request.
func (t *core) migrateBatch(tx *txn.Tx, m migration, at *progress, limit *batchLimit) (more bool, _ error) {
	steps, err := t.planBatch(tx, m, at.Next, limit)
	if err == nil {
		err = t.prefetchMigrated(tx, steps)
	}
	if err != nil {
		return false, err
	}
	earlier := at.Rows
	for _, step := range steps {
		item := step.row
		err := t.writeMigrated(tx, step)
		// A conversion that has begun goes right up to a bad row, so that a put can replace that one.
		stopsShort := m.convert != nil && 0 < earlier && earlier < at.Rows
		if err != nil && stopsShort && tx.Err() == nil {
			return true, nil
		}
		if err != nil {
			return false, err
		}
		at.Pass(t.rowKey(item.Key))
	}
	return limit.reached(), nil
}

// planBatch migrates rows in memory, from the row key first on, up to the limit or a row that fails. A row that an old
// program has created may owe earlier migrations too.
func (t *core) planBatch(tx *txn.Tx, m migration, first []byte, limit *batchLimit) (steps []rowMigration, _ error) {
	s, err := t.readMigrations(inTx{tx}.untracked())
	if err != nil {
		return nil, err
	}
	due := s.expected[:1+slices.IndexFunc(s.expected, func(other migration) bool { return other.name == m.name })]
	behind := migrationState{records: maps.Clone(s.records)}
	behind.records[m.name] = finished
	var markOf relatedKeys
	if s.marked {
		markOf = func(row model.Item) [][]byte { return t.markKeys(row.Key) }
	}
	for item, err := range tx.Internal().Reader.Range(startingAt(t.rows, first, limit.size), markOf) {
		if err != nil {
			return nil, err
		}
		step := rowMigration{row: item, converts: m.convert != nil}
		var mark rowMark
		if s.marked {
			mark, step.err = t.readMark(inTx{tx}, item)
		}
		if step.err == nil {
			step.owed = s.owed(due, t.rowKey(item.Key), mark)
			step.mark = behind.paid(step.owed, t.rowKey(item.Key), mark)
			step.late = mark.IsLate()
			step.data, step.err = t.migrateRow(tx, step, limit)
		}
		steps = append(steps, step)
		failed := step.err != nil && !errors.Is(step.err, ErrDeleteRow)
		if failed || limit.reached() {
			break
		}
	}
	return steps, tx.Err()
}

// prefetchMigrated reads ahead for writeMigrated.
func (t *core) prefetchMigrated(tx *txn.Tx, steps []rowMigration) error {
	if !prefetches(tx) {
		return nil
	}
	c, err := t.readAnyCatalog(inTx{tx})
	if err != nil {
		return err
	}
	var plan readPlan
	for _, step := range steps {
		switch {
		case errors.Is(step.err, ErrDeleteRow):
			t.planWrite(&plan, c, step.row.Key, nil)
		case step.err == nil && !bytes.Equal(step.data, step.row.Value):
			t.planWrite(&plan, c, step.row.Key, step.data)
			t.planExpiry(&plan, step.row)
		}
	}
	plan.fetch(tx)
	return nil
}

// rowMigration is the work on one stored row.
type rowMigration struct {
	row  model.Item
	owed []migration
	// mark is the row's mark afterwards.
	mark rowMark
	// converts is set in the pass of a conversion.
	converts bool
	// late is set if an old program has created the row after a migration began.
	late bool
	// data and err are the results of migrateRow.
	data []byte
	err  error
}

// migrateRow returns the new value of a row, and counts it in the batch. It also migrates a row that has expired,
// because the clock may be wrong.
func (t *core) migrateRow(tx *txn.Tx, step rowMigration, limit *batchLimit) (data []byte, _ error) {
	c, err := t.readAnyCatalog(inTx{tx})
	if err != nil {
		return nil, err
	}
	t.stateAt(inTx{tx}).owner.Migrating(func() { data, err = t.migratedBy(c, step.owed, step.row) })
	limit.add(max(len(step.row.Value), len(data))) // A migration may make small rows large.
	return data, err
}

// writeMigrated stores the outcome of migrateRow, or returns its error.
func (t *core) writeMigrated(tx *txn.Tx, step rowMigration) error {
	register := t.register
	if step.converts {
		register = t.registerConverted
	}
	row := step.row
	row.Value = step.data
	if errors.Is(step.err, ErrDeleteRow) {
		return t.delete(tx, row.Key)
	}
	if err := cmp.Or(step.err, t.checkMark(row.Key, step.mark)); err != nil {
		return err
	}
	if bytes.Equal(row.Value, step.row.Value) {
		return t.writeMark(tx, row, step.mark)
	}
	c, err := register(tx)
	if err != nil {
		return err
	}
	changes, err := t.planMigrated(tx, c, step.row, row.Value, step.late)
	if err != nil {
		return err
	}
	if err := t.writeRow(tx, c, row.Key, row.Value, row.Lease, changes); err != nil {
		return err
	}
	return t.writeMark(tx, row, step.mark)
}

// planMigrated is planIndexes for a migration that replaces a stored row with data. It writes nothing.
func (t *core) planMigrated(tx *txn.Tx, c catalog, item model.Item, data []byte, late bool) ([]entryChange, error) {
	return t.planIndexes(tx, c, item.Key, data, func(tx *txn.Tx, x *index, change *entryChange) error {
		expired, err := t.isExpired(inTx{tx}, change.rowKey, item.Lease)
		if err != nil || expired || !change.record.Maintained() {
			return err
		}
		// The builds that follow the migrations check the rows that have no entries.
		_, err = t.checkEntries(tx, x, change)
		if late && errors.Is(err, ErrDuplicate) { // Like any duplicate from an old version, it must not stop a rollout.
			change.pending = true
			return nil
		}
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

// migratedBy returns a row as several migrations leave it.
func (t *core) migratedBy(c catalog, migrations []migration, item model.Item) (_ []byte, err error) {
	defer t.migrating.Add(-1)
	if t.migrating.Add(1) > maxMigrating {
		return nil, t.errorOfRow(item.Key, errTooManyMigrating)
	}
	for i := 0; i < len(migrations) && err == nil; i++ {
		fault.Catch(&err, func() (err error) { // Like an error, a panic concerns only this row.
			item.Value, err = t.migrated(c, migrations[i], item)
			return err
		})
	}
	return item.Value, err
}

// migrated returns a row as a migration leaves it.
func (t *core) migrated(c catalog, m migration, item model.Item) ([]byte, error) {
	switch {
	case m.update != nil:
		return t.derivedAgain(c, m.update, m.chain, item)
	case m.lacks != nil:
		return t.migratedIfFilling(c, m, item)
	case m.refusal != nil:
		return nil, t.errorOfRow(item.Key, m.refusal)
	case m.convert != nil:
		return t.converted(m, item)
	default:
		return t.changed(c, m, item)
	}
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
	if err != nil || (!row.unknown && !t.lacksFields(c)) {
		return data, err
	}
	return t.keepUnknown(c, item, data)
}
