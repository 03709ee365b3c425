package schema

import (
	"maps"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/table/rowcodec"
	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// A put keeps the fields that V lacks, because another version of the program relies on them. Reading the stored row
// for that costs a round trip and can conflict, so a put does it only if there may be such fields.

// LackedPaths returns the recorded fields that V lacks. Every put reads the catalog, so it conflicts with the admission
// of a version that adds one. A field that V declares as removed counts too, because an earlier version still uses it
// during a rollout and after a rollback.
func (t *Table) LackedPaths(c tablecatalog.Catalog) (paths []string) {
	own := t.fields()
	for path, kinds := range c.Fields {
		if describesFields(path) && own.Lacks(path, kinds) {
			paths = append(paths, path)
		}
	}
	slices.Sort(paths)
	return paths
}

// LacksFields reports whether LackedPaths has any.
func (t *Table) LacksFields(c tablecatalog.Catalog) bool { return len(t.LackedPaths(c)) > 0 }

func describesFields(path string) bool {
	return !tablecatalog.IsRecord(path) || rowcodec.IsRecord(path)
}

// KeepUnknown returns an encoded row with the fields of the stored one that V lacks.
func (t *Table) KeepUnknown(c tablecatalog.Catalog, stored model.Item, data []byte) ([]byte, error) {
	if stored.Value == nil {
		return data, nil
	}
	data, err := t.Codec.KeepUnknown(stored.Value, data, c.Fields)
	if err != nil {
		return nil, t.ErrorOfRow(stored.Key, t.Invalid("value", err))
	}
	return data, nil
}

// ForgetErased empties the record of the fields that V lacks, so that puts no longer look for them. Call it in the
// transaction that begins a conversion, not in the last: a program that writes such a field into a row which the
// conversion has passed then records the field again.
func (t *Table) ForgetErased(tx *txn.Tx) error {
	c, err := t.ReadAnyCatalog(source.In(tx))
	if err != nil {
		return err
	}
	own := t.fields()
	fields := maps.Clone(c.Fields)
	for path, kinds := range c.Fields {
		erased := own[path] == nil || own.Lacks(path, kinds)
		if describesFields(path) && erased {
			fields[path] = append([]string{}, own[path]...) // The path stays, to show that a version has had it.
		}
	}
	if !maps.EqualFunc(fields, c.Fields, slices.Equal) {
		c.Fields = fields
		t.WriteCatalog(tx, c)
	}
	return nil
}
