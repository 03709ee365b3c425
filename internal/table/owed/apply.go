package owed

import (
	"bytes"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/table/schema"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

const (
	// maxMigrating limits the calls of a table's migrations that are in progress. A function that gets a row of its own
	// table migrates that row too, which would never end if rows refer to each other.
	maxMigrating = 4096
)

var errTooManyMigrating = fmt.Errorf("expected at most %d calls of migrations at a time; "+
	"a migration may be getting the row that it migrates", maxMigrating)

// Step is one piece of the work that a row needs.
type Step struct {
	schema.Migration
	// lacks and strict are from the row's mark, if its creator has lacked fields.
	lacks  []string
	strict bool
	// update and chain, if set, take the place of the other fields: the row needs its fields derived again by the
	// migrations in chain, after an old program's update.
	update *tablecatalog.Update
	chain  []Step
}

// MigratedRow is a row as its migrations leave it. If they delete it or fail on it, it has its stored value.
type MigratedRow struct {
	model.Item
	Deleted bool
	Err     error
}

// MigratedRows has the migrated form of the rows that a query has found unmigrated, by their keys in the store.
type MigratedRows map[string]MigratedRow

// Has reports whether a row is one of them.
func (unmigrated MigratedRows) Has(storeKey []byte) bool {
	_, found := unmigrated[string(storeKey)]
	return found
}

// Sorted yields the rows in key order.
func (unmigrated MigratedRows) Sorted() iter.Seq[MigratedRow] {
	return func(yield func(MigratedRow) bool) {
		for _, key := range slices.Sorted(maps.Keys(unmigrated)) {
			if !yield(unmigrated[key]) {
				return
			}
		}
	}
}

// MigrateInMemory returns a stored row as some steps leave it. It writes nothing.
func (t *Table) MigrateInMemory(steps []Step, item model.Item) MigratedRow {
	c := t.schema.LastCatalog(false) // Another catalog can only turn a change into an error, or back; see KeepUnknown.
	data, err := t.MigratedBy(c, steps, item)
	switch {
	case errors.Is(err, schema.ErrDeleteRow):
		return MigratedRow{Item: item, Deleted: true}
	case err != nil:
		return MigratedRow{Item: item, Err: err}
	}
	item.Value = data
	return MigratedRow{Item: item}
}

// DecodeMigrated decodes the result of MigrateInMemory.
func (t *Table) DecodeMigrated(row MigratedRow) schema.Decoded {
	if row.Err == nil {
		return t.schema.Decode(row.Item)
	}
	key, _ := t.schema.DecodeKey(row.Key) // The error has no key if that can't be decoded either.
	return schema.Decoded{Key: key, Revision: row.ModRevision, Err: row.Err}
}

// MayRewrite reports whether one of the migrations would change a row, delete it or fail on it. It writes nothing.
func (t *Table) MayRewrite(migrations []schema.Migration, item model.Item) bool {
	return slices.ContainsFunc(migrations, func(m schema.Migration) bool {
		// The catalog can only turn a change into an error.
		data, err := t.migrated(tablecatalog.Catalog{}, Step{Migration: m}, item)
		return err != nil || !bytes.Equal(data, item.Value)
	})
}

// MigratedBy returns a row as several steps leave it.
func (t *Table) MigratedBy(c tablecatalog.Catalog, steps []Step, item model.Item) (_ []byte, err error) {
	defer t.migrating.Add(-1)
	if t.migrating.Add(1) > maxMigrating {
		return nil, t.schema.ErrorOfRow(item.Key, errTooManyMigrating)
	}
	for i := 0; i < len(steps) && err == nil; i++ {
		fault.Catch(&err, func() (err error) { // Like an error, a panic concerns only this row.
			item.Value, err = t.migrated(c, steps[i], item)
			return err
		})
	}
	return item.Value, err
}

// migrated returns a row as a migration leaves it.
func (t *Table) migrated(c tablecatalog.Catalog, m Step, item model.Item) ([]byte, error) {
	switch {
	case m.update != nil:
		return t.derivedAgain(c, m.update, m.chain, item)
	case m.lacks != nil:
		return t.migratedIfFilling(c, m, item)
	case m.Refusal != nil:
		return nil, t.schema.ErrorOfRow(item.Key, m.Refusal)
	case m.Convert != nil:
		return t.Converted(m.Migration, item)
	default:
		return t.changed(c, m.Migration, item)
	}
}

// changed returns a row as a migration's change leaves it, with the fields that V lacks.
func (t *Table) changed(c tablecatalog.Catalog, m schema.Migration, item model.Item) ([]byte, error) {
	row := t.schema.Decode(item)
	if row.Err != nil {
		return nil, row.Err
	}
	if err := m.Change(row.Key, t.schema.Localize(row.Value)); err != nil {
		return nil, t.schema.ErrorOfMigration(item.Key, row.Key, err)
	}
	data, err := t.schema.Encode(item.Key, row.Value)
	if err != nil || (!row.Unknown && !t.schema.LacksFields(c)) {
		return data, err
	}
	return t.schema.KeepUnknown(c, item, data)
}

// Converted returns a row as a conversion leaves it.
func (t *Table) Converted(m schema.Migration, item model.Item) ([]byte, error) {
	key, err := t.schema.DecodeKey(item.Key)
	if err != nil {
		return nil, err
	}
	value, err := m.Convert(key, item)
	if notOld, ok := err.(schema.NotOldError); ok {
		if t.schema.Decode(item).Err == nil {
			return item.Value, nil
		}
		return nil, notOld.Cause
	}
	if err != nil {
		return nil, err
	}
	return t.schema.Encode(item.Key, value)
}
