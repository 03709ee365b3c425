package table

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/ledgerkv/ledgerkv/internal/table/rowcodec"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// A renamed field would read as zero, and fields that are stored by position and change places would read as each
// other. No row shows either, so this file compares a program's names with those of the version that was prepared last.

// version has the names in a declaration of the table.
type version struct {
	tablecatalog.Version
	// tuples has the type of each of Orders.
	tuples map[string]reflect.Type
}

// versionOf describes a declaration. A custom codec has no names.
func versionOf(keys *keyFormat, codec rowCodec) version {
	v := version{tuples: map[string]reflect.Type{}}
	orders := map[string][]string{}
	var removed []string
	if len(keys.fields) > 1 {
		orders[tablecatalog.KeyOrder] = keys.names()
		v.tuples[tablecatalog.KeyOrder] = keys.typ
	}
	if builtin, ok := codec.(*rowcodec.Codec); ok {
		for _, s := range builtin.Structs() {
			removed = append(removed, s.Removed...)
			if len(s.Order) > 1 {
				orders[tablecatalog.OrderOf(s.Stored)] = s.Order
				v.tuples[tablecatalog.OrderOf(s.Stored)] = s.Type
			}
		}
	}
	var paths []string
	for _, f := range codec.Kinds() {
		paths = append(paths, f.Stored)
	}
	v.Version = tablecatalog.NewVersion(paths, orders)
	v.Removed = removed
	return v
}

// removes reports whether this program declares the field at a path as removed, or one that contains it.
func (t *core) removes(path string) bool {
	return slices.ContainsFunc(t.version().Removed, func(removed string) bool {
		rest, ok := strings.CutPrefix(path, removed)
		return ok && (rest == "" || strings.ContainsAny(rest[:1], ".[("))
	})
}

// checkVersion fails if this program may take a stored field for a missing one, or for another. It applies to an empty
// table too, because the last version may still write. It reads nothing unless a conversion is declared.
func (t *core) checkVersion(from source, c catalog) error {
	own := t.version()
	if c.Admitted(own.Version) {
		return nil // A rollback must always start.
	}
	renames := t.renames(c)
	permuted := own.permuted(c)
	if len(renames)+len(permuted) == 0 {
		return nil
	}
	sources, err := t.conversionSources(from)
	if err != nil {
		return err
	}
	// A conversion that reads the rows as they are stored decides what becomes of their fields. Keys stay as they are.
	for _, record := range permuted {
		converts := func(old version) bool { return slices.Equal(old.Orders[record], c.Fields[record]) }
		if !slices.ContainsFunc(sources, converts) {
			return fmt.Errorf("table %s: %w: the fields of %v are stored by position, and are in the order (%s) here "+
				"and (%s) in the store; restore their order, or copy the rows to a new table",
				t.name, ErrEncodingMismatch, own.tuples[record],
				strings.Join(own.Orders[record], ", "), strings.Join(c.Fields[record], ", "))
		}
	}
	for _, r := range renames {
		if !slices.ContainsFunc(sources, func(old version) bool { return old.Has(r.From) }) {
			return fmt.Errorf("table %s: %w: %v", t.name, ErrEncodingMismatch, r)
		}
	}
	return nil
}

// renames returns the fields that this program may have renamed since the last version.
func (t *core) renames(c catalog) []rowcodec.Rename {
	own := t.version()
	builtin, ok := t.codec.(*rowcodec.Codec)
	if !ok || !slices.ContainsFunc(own.Paths, func(path string) bool { return !c.LastHas(path) }) {
		return nil
	}
	hasUnlisted := c.HasUnlisted()
	return slices.DeleteFunc(builtin.Renames(c.LastVersion().Paths), func(r rowcodec.Rename) bool {
		if !own.Has(r.To) {
			return true // It is beyond the limit of recorded fields, so the last version may have it too.
		}
		if c.LastRemoved(r.To) {
			return true // This version precedes the last one, which may have created the table in this store.
		}
		// Of a version that release 0.11 has admitted, the catalog has only the paths. This may be that version.
		_, recorded := c.Fields[r.To]
		return recorded && hasUnlisted
	})
}

// checkRenamed takes the place of checkVersion for a user who may not read the catalog. It judges a decoded row by its
// content, as a stream does a job.
func (t *core) checkRenamed(state *storeState, item model.Item, row decoded) decoded {
	builtin, ok := t.codec.(*rowcodec.Codec)
	if !ok || !row.unknown || !state.rowsOnly.Load() {
		return row
	}
	if err := builtin.CheckRenamed(item.Value, nil); err != nil {
		return decoded{key: row.key, revision: row.revision, err: t.decodeError(item.Key, err)}
	}
	return row
}

// permuted returns the records of the tuples in which a name has another position than in the last version.
func (v version) permuted(c catalog) (records []string) {
	for record, names := range v.Orders {
		for i, name := range c.Fields[record] {
			if slices.Contains(names, name) && (i >= len(names) || names[i] != name) {
				records = append(records, record)
				break
			}
		}
	}
	slices.Sort(records)
	return records
}

// conversionSources returns the types that the unfinished conversions read.
func (t *core) conversionSources(from source) (sources []version, _ error) {
	for _, m := range t.declaredMigrations() {
		if m.old == nil {
			continue
		}
		at, err := readProgress(from, t.migrationKey(m))
		if err != nil {
			return nil, err
		}
		if !at.Done {
			sources = append(sources, versionOf(new(keyFormat), m.old))
		}
	}
	return sources, nil
}

// names returns the names of a key's fields. That of a nested field is its path only if another has the same name, so
// that renaming the outer field hides no change of order.
func (c *keyFormat) names() []string {
	names := make([]string, len(c.fields))
	count := map[string]int{}
	for i, f := range c.fields {
		names[i] = c.typ.FieldByIndex(f.path).Name
		count[names[i]]++
	}
	for i, f := range c.fields {
		if count[names[i]] == 1 {
			continue
		}
		for depth := len(f.path) - 1; depth > 0; depth-- {
			names[i] = c.typ.FieldByIndex(f.path[:depth]).Name + "." + names[i]
		}
	}
	return names
}
