package table

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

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
// It can't refuse them if it has a custom Codec, or if they were built with release 0.4 or earlier.
func Convert[Old, K, V any](t *Table[K, V], name string, convert func(key K, old Old) (V, error)) *Table[K, V] {
	codec, _, codecErr := newRowCodec(t.core.options.Codec, reflect.TypeFor[Old]())
	localize, zoneErr := newLocalizer(codec, t.core.options.Location)
	if err := errors.Join(codecErr, zoneErr); err != nil {
		panic(fmt.Sprintf("table %s: migration %q: %v", t.core.name, name, err))
	}
	t.core.addMigration(migration{name: name, old: codec, convert: func(key any, row model.Item) (any, error) {
		old := new(Old)
		if _, err := codec.Unmarshal(row.Value, old); err != nil {
			return nil, errNotOld{&DecodeError{StoreKey: row.Key, Key: key, Err: err}}
		}
		localize(old)
		value, err := convert(key.(K), *old)
		if err != nil {
			return nil, t.core.errorOfRow(row.Key, err)
		}
		return &value, nil
	}})
	return t
}

// errNotOld says that a row does not have the type that a conversion reads.
type errNotOld struct{ cause error }

func (e errNotOld) Error() string { return e.cause.Error() }

// converted returns a row as a conversion leaves it.
func (t *core) converted(m migration, item model.Item) ([]byte, error) {
	key, err := t.decodeKey(item.Key)
	if err != nil {
		return nil, err
	}
	value, err := m.convert(key, item)
	if notOld, ok := err.(errNotOld); ok {
		if t.decode(item).err == nil {
			return item.Value, nil
		}
		return nil, notOld.cause
	}
	if err != nil {
		return nil, err
	}
	return t.encode(item.Key, value)
}

// mustConvert reports whether a declared conversion has yet to finish on a table with rows. It fails if another
// migration would run before it, because that one writes a V, which the conversion would then read as an Old.
func (t *core) mustConvert(from source) (converts bool, _ error) {
	migrations := t.declaredMigrations()
	if !slices.ContainsFunc(migrations, func(m migration) bool { return m.convert != nil }) {
		return false, nil
	}
	pending, err := t.pendingMigrations(from)
	if err != nil {
		return false, err
	}
	for i, m := range pending {
		if m.convert == nil {
			continue
		}
		if empty, err := isEmpty(from, t.rows); empty || err != nil {
			return false, err
		}
		if i > 0 {
			return false, fmt.Errorf("table %s: %w: migration %s must finish before the conversion %s; "+
				"first deploy the version that introduced it", t.name, ErrEncodingMismatch, pending[0].name, m.name)
		}
		converts = true
	}
	return converts, nil
}

// registerUnchecked is register for a table whose rows this program may be unable to read until it has converted them.
func (t *core) registerUnchecked(tx *txn.Tx) (catalog, error) {
	c, err := t.openCatalog(tx)
	if err != nil {
		return c, err
	}
	return t.recordDeclarations(tx, c)
}

// registerConverted is register for a converted row. It withdraws the other kinds of this program's fields, because
// a program with those could write an old row where the conversion has already passed.
func (t *core) registerConverted(tx *txn.Tx) (catalog, error) {
	c, err := t.registerUnchecked(tx)
	if err != nil {
		return c, err
	}
	c, differs := c.WithVersion(t.version().Version)
	fields := withKinds(c.Fields, nil)
	maps.Copy(fields, withKinds(nil, t.kinds()))
	if differs || !maps.EqualFunc(fields, c.Fields, slices.Equal) {
		c.Fields = fields
		t.writeCatalog(tx, c)
	}
	return c, nil
}
