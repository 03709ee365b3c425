package schema

import (
	"maps"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// OpenCatalog is ReadCatalog for a transaction that may create the table. It chooses the format of a new one.
func (t *Table) OpenCatalog(tx *txn.Tx) (tablecatalog.Catalog, error) {
	c, err := t.ReadCatalog(source.In(tx))
	if err != nil || c.Format != 0 {
		return c, err
	}
	// Release 0.3 writes no catalog for a table without indexes. Any other creator conflicts on the catalog.
	empty, err := source.IsEmpty(source.In(tx).Untracked(), t.Rows)
	if empty {
		c.Format = tablecatalog.CompactFormat
	}
	return c, err
}

// NewRecord returns the record of a new generation of an index.
func NewRecord(c tablecatalog.Catalog, x *Index, state tablecatalog.State) tablecatalog.Index {
	return tablecatalog.Index{
		State:      state,
		Generation: c.Indexes[x.Name].Generation + 1,
		Definition: x.Definition,
		Marks:      true,
		Rebuild:    c.Indexes[x.Name].Rebuild,
		Compact:    c.Format == tablecatalog.CompactFormat,
	}
}

// RecordDeclarations records the encoding and the declared indexes if the store has not seen them. Such an index
// is ready at once if the table is empty.
func (t *Table) RecordDeclarations(tx *txn.Tx, c tablecatalog.Catalog) (tablecatalog.Catalog, error) {
	if c.Encoding.Codec == "" && t.decodesRows(source.In(tx).Untracked()) {
		c = t.LatestCatalog(tx, c)
		c.Encoding = t.Encoding()
		t.WriteCatalog(tx, c)
	}
	for _, x := range t.Indexes() {
		if _, recorded := c.Indexes[x.Name]; recorded {
			continue
		}
		empty, err := source.IsEmpty(source.In(tx), t.Rows)
		if err != nil {
			return c, err
		}
		c = t.LatestCatalog(tx, c)
		if _, recorded := c.Indexes[x.Name]; recorded {
			continue
		}
		r := tablecatalog.Index{State: tablecatalog.Unbuilt}
		if empty {
			r = NewRecord(c, x, tablecatalog.Ready)
		}
		c = c.With(x.Name, r)
		t.WriteCatalog(tx, c)
	}
	return c, tx.Err()
}

// decodesRows reports whether the table's first rows can be decoded. A program with a wrong
// declaration must not record it, because that would lock out the programs that wrote the rows.
func (t *Table) decodesRows(from source.Source) bool {
	if from.Confirm() != nil {
		return false
	}
	for item, err := range source.Each(from, source.StartingAt(t.Rows, nil, 4)) {
		if err != nil || t.Decode(item).Err != nil {
			return false
		}
	}
	return true
}

// RegisterUnchecked returns the catalog for a write, with the declarations recorded. It admits no kinds, because this
// program may be unable to read the rows until it has converted them.
func (t *Table) RegisterUnchecked(tx *txn.Tx) (tablecatalog.Catalog, error) {
	c, err := t.OpenCatalog(tx)
	if err != nil {
		return c, err
	}
	return t.RecordDeclarations(tx, c)
}

// RegisterConverted returns the catalog for a converted row. It withdraws the other kinds of this program's fields,
// because a program with those could write an old row where the conversion has already passed.
func (t *Table) RegisterConverted(tx *txn.Tx) (tablecatalog.Catalog, error) {
	c, err := t.RegisterUnchecked(tx)
	if err != nil {
		return c, err
	}
	c, differs := c.WithVersion(t.version().Version)
	fields := withKinds(c.Fields, nil)
	maps.Copy(fields, withKinds(nil, t.kinds()))
	if differs || !maps.EqualFunc(fields, c.Fields, slices.Equal) {
		c.Fields = fields
		t.WriteCatalog(tx, c)
	}
	return c, nil
}

// RecordBuild adds this build to the catalog, and returns that. Only its build shows that a restarted program is older
// than a migration that adds no field.
func (t *Table) RecordBuild(tx *txn.Tx, c tablecatalog.Catalog) tablecatalog.Catalog {
	c = t.LatestCatalog(tx, c)
	if !t.HasRecordedBuild(c) {
		c = c.WithBuild(t.BuildID())
		t.WriteCatalog(tx, c)
	}
	return c
}

// HasRecordedBuild reports whether a catalog has this build of the program.
func (t *Table) HasRecordedBuild(c tablecatalog.Catalog) bool {
	return slices.Contains(c.Builds(), t.BuildID())
}
