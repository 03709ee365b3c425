package schema

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/ledgerkv/ledgerkv/internal/table/rowcodec"
	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/internal/table/tablekey"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// A field that is renamed or moved would read as zero, and fields that are stored by position and change places would
// read as each other. No row shows either, so this file compares a program's names with those in the catalog.

// version has the names in a declaration of the table.
type version struct {
	tablecatalog.Version
	// tuples has the type of each of Orders.
	tuples map[string]reflect.Type
}

// versionOf describes a declaration. A custom codec has no names.
func versionOf(keys *tablekey.Shape, codec Codec) version {
	v := version{tuples: map[string]reflect.Type{}}
	orders := map[string][]string{}
	var removed []string
	if keys.Len() > 1 {
		orders[tablecatalog.KeyOrder] = keys.Names()
		v.tuples[tablecatalog.KeyOrder] = keys.Type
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

// Version returns the names that this program declares.
func (t *Table) Version() tablecatalog.Version { return t.version().Version }

// checkVersion fails if this program may take a stored field for a missing one, or for another. It applies to an empty
// table too, because the last version may still write. It reads nothing unless a conversion is declared.
func (t *Table) checkVersion(from source.Source, c tablecatalog.Catalog) error {
	if err := t.checkWritten(from, c); err != nil {
		return err
	}
	if t.hasRest() {
		t.StateAt(from).changesRest.Store(t.changesRest(c))
	}
	own := t.version()
	if c.Admitted(own.Version) {
		return nil // A rollback must always start.
	}
	fields := t.compareFields(c)
	permuted := own.permuted(c)
	if len(fields.Dropped)+len(permuted) == 0 {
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
				t.Name, ErrEncodingMismatch, own.tuples[record],
				strings.Join(own.Orders[record], ", "), strings.Join(c.Fields[record], ", "))
		}
	}
	for _, old := range sources {
		fields.Dropped = slices.DeleteFunc(fields.Dropped, func(f rowcodec.Field) bool {
			return old.Has(f.Path) || old.Removes(f.Path)
		})
	}
	if err := fields.Err(); err != nil {
		return fmt.Errorf("table %s: %w: %v", t.Name, ErrEncodingMismatch, err)
	}
	return nil
}

// checkWritten is checkVersion for the names that marshaling methods write, which are no part of a version's identity.
func (t *Table) checkWritten(from source.Source, c tablecatalog.Catalog) error {
	builtin, ok := t.Codec.(*rowcodec.Codec)
	if !ok {
		return nil
	}
	renamed := builtin.CheckWritten(c.Fields, c.WasRemoved)
	if renamed == nil {
		return nil
	}
	if own := t.version(); c.Admitted(own.Version) && own.Digest() != c.LastVersion().Digest() {
		return nil // This is a rollback to a version that release 0.12 has admitted, without recording its names.
	}
	if sources, err := t.conversionSources(from); err != nil || len(sources) > 0 {
		return err
	}
	return fmt.Errorf("table %s: %w: %v", t.Name, ErrEncodingMismatch, renamed)
}

// compareFields returns the fields that this program adds, and if there are any, all recorded ones that it drops.
func (t *Table) compareFields(c tablecatalog.Catalog) (d rowcodec.Difference) {
	own := t.version()
	builtin, ok := t.Codec.(*rowcodec.Codec)
	if !ok || !slices.ContainsFunc(own.Paths, func(path string) bool { return !c.LastHas(path) }) {
		return d
	}
	d.Added = slices.DeleteFunc(builtin.Compare(c.CurrentPaths()).Added, func(f rowcodec.Field) bool {
		// No version records a field beyond the limit. One that was declared as removed shows that this version is
		// older than the one that declares it, which may have created the table in this store.
		return !own.Has(f.Path) || c.WasRemoved(f.Path)
	})
	if len(d.Added) > 0 {
		d.Dropped = builtin.Compare(c.RecordedPaths()).Dropped
	}
	return d
}

// ChecksEachRow reports whether a catalog makes CheckRenamed look at rows.
func (t *Table) ChecksEachRow(c tablecatalog.Catalog) bool { return t.hasRest() && t.changesRest(c) }

// CheckRenamed takes the place of checkVersion for a user who may not read the catalog, and for the fields beyond the
// recorded paths. It judges a decoded row by its content, as a stream does a job.
func (t *Table) CheckRenamed(state *Store, item model.Item, row Decoded) Decoded {
	builtin, ok := t.Codec.(*rowcodec.Codec)
	if !ok || !row.Unknown || (!state.RowsOnly.Load() && !state.changesRest.Load()) {
		return row
	}
	if err := builtin.CheckRenamed(item.Value, nil); err != nil {
		return Decoded{Key: row.Key, Revision: row.Revision, Err: t.decodeError(item.Key, err)}
	}
	return row
}

// permuted returns the records of the tuples in which a name has another position than in the last version.
func (v version) permuted(c tablecatalog.Catalog) (records []string) {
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
func (t *Table) conversionSources(from source.Source) (sources []version, _ error) {
	for _, m := range t.Migrations() {
		if m.Old == nil {
			continue
		}
		at, err := t.ReadProgress(from, t.MigrationKey(m))
		if err != nil {
			return nil, err
		}
		if !at.Done {
			sources = append(sources, versionOf(new(tablekey.Shape), m.Old))
		}
	}
	return sources, nil
}
