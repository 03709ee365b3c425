package table

import (
	"errors"
	"fmt"
	"reflect"

	"github.com/ledgerkv/ledgerkv/internal/table/schema"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// ErrDeleteRow is returned by the function of a migration to delete the row. The migration continues.
var ErrDeleteRow = schema.ErrDeleteRow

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
	t.core.schema.AddMigration(schema.Migration{
		Name:   name,
		Change: func(key, value any) error { return change(key.(K), value.(*V)) },
	})
	return t
}

// Convert declares a migration that reads each row as an Old and replaces it with a V, and returns t. Use it to
// change a field's type. The new row has only the fields of V, so Convert also erases the fields that you have
// removed; Old can then be V. A row that decodes as a V but not as an Old stays as it is. In all other respects,
// Convert is like [Table.Migrate].
//
// Prepare first calls convert for all rows without changing any. If that fails, the earlier version still works, and
// can replace the row. If the conversion stops later, as at a duplicate, this program can replace or delete that row.
//
// From the first converted row on, the table refuses the writes of programs that can't read it. Stop those first.
//
// A row must not be converted twice. So this program's other puts wait for the conversion, and fail with
// ErrEncodingMismatch if it stops. Prepare fails with that if a migration that is declared earlier has not finished.
// It can't refuse them if it has a custom Codec.
func Convert[Old, K, V any](t *Table[K, V], name string, convert func(key K, old Old) (V, error)) *Table[K, V] {
	codec, _, codecErr := newRowCodec(t.core.options.Codec, reflect.TypeFor[Old]())
	localize, zoneErr := newLocalizer(codec, t.core.options.Location)
	if err := errors.Join(codecErr, zoneErr); err != nil {
		panic(fmt.Sprintf("table %s: migration %q: %v", t.core.schema.Name, name, err))
	}
	convertRow := func(key any, row model.Item) (any, error) {
		old := new(Old)
		if _, err := codec.Unmarshal(row.Value, old); err != nil {
			return nil, schema.NotOldError{Cause: &DecodeError{StoreKey: row.Key, Key: key, Err: err}}
		}
		localize(old)
		value, err := convert(key.(K), *old)
		if err != nil {
			return nil, t.core.schema.ErrorOfRow(row.Key, err)
		}
		return &value, nil
	}
	t.core.schema.AddMigration(schema.Migration{Name: name, Old: codec, Convert: convertRow})
	return t
}

// RetireMigration takes the place of a migration that has finished, so that you can delete its function, and returns t.
// Declare it once [Prepare] has run the migration in every store, after the last older program has stopped for good.
//
// This program can't read a row that still needs the migration. Gets of that row, and queries, then fail with
// ErrEncodingMismatch. RetireMigration panics as [Table.Migrate] does.
func (t *Table[K, V]) RetireMigration(name string) *Table[K, V] {
	t.core.schema.AddMigration(schema.Retired(name, "declare it with its function, and call Prepare"))
	return t
}

// BeforeMigration declares that this program is older than a migration, so that the rows which it creates need that,
// and returns t. Declare it only if an error asks for it. That happens if a program is built anew without a migration
// that has added no field, because it then looks like one that should have declared [Table.RetireMigration].
func (t *Table[K, V]) BeforeMigration(name string) *Table[K, V] {
	t.core.owed.DeclareBefore(name)
	return t
}
