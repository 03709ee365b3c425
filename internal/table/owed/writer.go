package owed

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/table/schema"
	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

func migrationStamp(c tablecatalog.Catalog) string {
	if stamp := c.Fields[tablecatalog.MigrationsRecord]; len(stamp) > 0 {
		return stamp[0]
	}
	return ""
}

// setRecord changes a record of the catalog. An empty value removes it.
func (t *Table) setRecord(tx *txn.Tx, name string, value ...string) error {
	c, err := t.schema.ReadAnyCatalog(source.In(tx))
	if err != nil || slices.Equal(c.Fields[name], value) {
		return err
	}
	fields := map[string][]string{}
	maps.Copy(fields, c.Fields)
	fields[name] = value
	if len(value) == 0 {
		delete(fields, name)
	}
	c.Fields = fields
	t.schema.WriteCatalog(tx, c)
	return nil
}

// writerState is what a program's writes need to know about the migrations. It is never modified.
type writerState struct {
	// State may be from before the transaction. That is safe, because a pass only moves forward, and a mark
	// is true wherever the pass is.
	State
	// stamp and declared are the catalog's MigrationsRecord, and the number of declared migrations.
	stamp    string
	declared int
	// oldFor names the migrations that the program's new rows owe, and lacks has their paths for lacksAdded.
	oldFor []string
	lacks  map[string][]string
	// undeclared names the migrations with that relation.
	undeclared []string
	// unfinished has the expected migrations whose pass has not ended.
	unfinished []schema.Migration
	// lastKey and lastRevision identify the record of a declared migration that was written last.
	lastKey      []byte
	lastRevision model.Revision
}

// noMigrations is the state of a table that has none.
var noMigrations = new(writerState)

// stateForWrite returns the state for a write with this catalog.
func (t *Table) stateForWrite(tx *txn.Tx, c tablecatalog.Catalog) (*writerState, error) {
	store := t.stores.At(source.In(tx))
	declared := t.schema.Migrations()
	stamp := migrationStamp(c)
	if stamp == "" && len(declared) == 0 {
		if store.firstLook.Load() == nil { // The table may not exist before that.
			tx.OnCommit(func(model.Revision) { t.noteFirstLook(store, State{}) })
		}
		return noMigrations, nil
	}
	isCurrent := func(v *writerState) bool { return v != nil && v.stamp == stamp && v.declared == len(declared) }
	// A put that writes the catalog may be the first since another program has dropped the table.
	committed := !tx.Internal().Buffer.Wrote(t.schema.CatalogKey)
	last := store.writerState.Load()
	if v, _ := source.NoteOf(tx, t).(*writerState); isCurrent(v) {
		return v, nil
	}
	if isCurrent(last) && committed {
		if holds, err := last.holds(tx); holds || err != nil {
			return last, t.ExplainDenial(err)
		}
	}
	// An outdated state would make a program look old.
	if err := source.In(tx).Confirm(); err != nil {
		return nil, err
	}
	s, err := t.ReadState(source.In(tx).Untracked())
	if err != nil {
		return nil, err
	}
	first := t.noteFirstLook(store, s)
	v := &writerState{State: s, stamp: stamp, declared: len(declared), lacks: map[string][]string{}}
	v.Expected = t.expectedIn(source.In(tx), s) // This may be the first look.
	v.unfinished = s.Unfinished(v.Expected)
	v.lastKey, v.lastRevision = t.lastRecord(s, v.Expected)
	for _, name := range s.records.Order() {
		switch relation, lacks := t.relationTo(first, name, s.records[name]); relation {
		case lacksAdded:
			v.lacks[name] = lacks
			v.oldFor = append(v.oldFor, name)
		case precedes:
			v.oldFor = append(v.oldFor, name)
		case undeclared:
			v.undeclared = append(v.undeclared, name)
		}
	}
	source.SetNote(tx, t, v)
	if committed && len(v.unfinished) == 0 {
		store.writerState.Store(v)
		t.schema.StateAt(source.In(tx)).LastRecord.Store(&v.lastKey)
	}
	return v, nil
}

// lastRecord returns the key and the revision of the record that was written last among those of the migrations. Of
// several that a restore has written together, it takes the last in their order, which is the first to be reverted.
func (t *Table) lastRecord(s State, migrations []schema.Migration) (key []byte, revision model.Revision) {
	for _, m := range migrations {
		if r := s.records[m.Name]; r.Revision >= max(revision, 1) {
			key = t.schema.MigrationKey(m)
			revision = r.Revision
		}
	}
	return key, revision
}

// holds reports whether the declared migrations are still finished. An undo or a restore can revert them and leave the
// catalog as it is.
func (v *writerState) holds(tx *txn.Tx) (bool, error) {
	if v.lastKey == nil {
		return true, nil
	}
	record, _, err := source.In(tx).Untracked().Get(v.lastKey)
	if err != nil || record.ModRevision != v.lastRevision {
		return false, err
	}
	_, _, err = source.In(tx).Get(v.lastKey) // Only now, because an unfinished record would conflict with each batch.
	return true, err
}

// RecordProgram records the build and begins the migrations, for Prepare.
func (t *Table) RecordProgram(tx *txn.Tx, before tablecatalog.Catalog) error {
	c, err := t.schema.ReadAnyCatalog(source.In(tx))
	if err != nil {
		return err
	}
	c = t.schema.RecordBuild(tx, c)
	_, err = t.AnnounceMigrations(tx, before, c)
	return err
}

// AnnounceMigrations is BeginMigrations for a write that is no part of a conversion. While one is due, the table
// belongs to the earlier version. It returns c, or the catalog with which it has replaced it.
func (t *Table) AnnounceMigrations(tx *txn.Tx, before, c tablecatalog.Catalog) (tablecatalog.Catalog, error) {
	v, err := t.stateForWrite(tx, c)
	if err != nil {
		return c, err
	}
	isNew := func(m schema.Migration) bool { return !v.records[m.Name].Begun || m.Convert != nil }
	if !slices.ContainsFunc(v.unfinished, isNew) {
		return c, nil
	}
	if converts, err := t.schema.MustConvert(source.In(tx)); converts || err != nil {
		return c, err
	}
	if err := t.BeginMigrations(tx, before); err != nil {
		return c, err
	}
	return t.schema.ReadAnyCatalog(source.In(tx))
}

// BeginMigrations tells the other programs of the migrations, so that they mark their rows. In an empty table, it
// finishes them. before is the catalog without the fields that this transaction has admitted.
func (t *Table) BeginMigrations(tx *txn.Tx, before tablecatalog.Catalog) error {
	empty, err := source.IsEmpty(source.In(tx), t.schema.Rows)
	if err != nil {
		return err
	}
	// Another version that begins a migration meanwhile conflicts on the catalog.
	s, err := t.ReadState(source.In(tx).Untracked())
	if err != nil {
		return err
	}
	changed := false
	for i, m := range t.schema.Migrations() {
		if s.records[m.Name].Done {
			continue
		}
		at, err := t.schema.ReadProgress(source.In(tx), t.schema.MigrationKey(m))
		if err != nil {
			return err
		}
		if at.Done || (at.Begun && !empty) {
			continue
		}
		if !at.Begun {
			at.Begun = true
			at.Place = i + 1
			at.Began = tx.Revision() + 1
			at.Added = t.schema.AddedFields(before)
			at.Earlier = t.earlierPrograms(before)
			if len(before.Fields) > 0 { // A version may create a table while its successor is in use.
				at.BeganAt = time.Now().UnixMicro()
			}
		}
		if empty {
			at.Finish(tx.Revision())
		}
		if empty && m.Convert != nil {
			if err := t.schema.ForgetErased(tx); err != nil {
				return err
			}
		}
		schema.WriteProgress(tx, t.schema.MigrationKey(m), at)
		changed = true
	}
	if !changed {
		return nil
	}
	source.SetNote(tx, t, nil)
	return t.setRecord(tx, tablecatalog.MigrationsRecord, strconv.FormatUint(uint64(tx.Revision()), 10))
}

// CheckConverted refuses a put while a conversion is due, which would take the new row for an old one.
func (t *Table) CheckConverted(tx *txn.Tx, c tablecatalog.Catalog) error {
	v, err := t.stateForWrite(tx, c)
	if err != nil || !schema.HasConversion(v.unfinished) {
		return err
	}
	converts, err := t.schema.MustConvert(source.In(tx))
	if converts {
		return fmt.Errorf("table %s: %w: %w", t.schema.Name, schema.ErrEncodingMismatch, ErrUnconverted)
	}
	return err
}

// PlanMark returns the mark that a put leaves on a row, and whether a migration has yet to finish. It writes nothing.
func (t *Table) PlanMark(
	tx *txn.Tx, c tablecatalog.Catalog, storeKey []byte, stored storedRows,
) (mark Mark, unfinished bool, _ error) {
	v, err := t.stateForWrite(tx, c)
	if err != nil || (!c.Marked() && len(v.oldFor)+len(v.undeclared)+len(v.unfinished) == 0) {
		return mark, false, err
	}
	row, live := model.Item{}, false
	if len(v.oldFor)+len(v.undeclared) > 0 {
		if row, live, err = stored.Get(source.In(tx), storeKey); err != nil {
			return mark, false, err
		}
	}
	row.Key = storeKey
	if c.Marked() {
		if mark, err = t.ReadMark(source.In(tx), row); err != nil {
			return mark, false, err
		}
	}
	for _, name := range v.undeclared { // A row that has had the migration keeps it, whatever the program is.
		if !live || !v.records.HasHad(name, t.schema.RowKey(storeKey), mark.RowMark) {
			return mark, false, t.undeclaredError(name)
		}
	}
	if live {
		mark.RowMark = mark.Updated(v.oldFor, t.schema.LackedPaths(c), row.Value)
	} else {
		mark.RowMark = tablecatalog.RowMark{Owes: v.oldFor, Lacks: v.lacks, Strict: len(v.lacks) > 0}
	}
	mark.RowMark = v.records.Paid(migrationNames(v.Expected), t.schema.RowKey(storeKey), mark.RowMark)
	return mark, len(v.unfinished) > 0, t.CheckMark(storeKey, mark)
}

// storedRows reads rows as they are stored.
type storedRows interface {
	// Get reads a row. One that has expired is not found.
	Get(from source.Source, storeKey []byte) (_ model.Item, found bool, _ error)
}

// ErrUnconverted is part of the refusal of CheckConverted.
var ErrUnconverted = errors.New("its rows are not converted yet")
