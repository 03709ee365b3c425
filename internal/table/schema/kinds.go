package schema

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ledgerkv/ledgerkv/internal/table/rowcodec"
	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// The catalog lists, for each field, the kinds with which programs have been admitted. A program whose kinds
// are all listed passes this check, so a rollback always starts. For any other program the rows decide, because
// many changes of kind are harmless: the field may be unset everywhere, or the new type may read the old values.

// unknownKind is listed for a field if rows had a kind that the first recorded program can't read. The program that
// wrote them may still come, so the field goes on being checked as if it were unrecorded.
const unknownKind = "unknown"

// NeedsAdmission reports whether a put has to call AdmitKinds. In a catalog of release 0.5, it leaves the missing
// details to Prepare, because a put that replaces a row must work in a full store. In any other, they may be new fields
// of a type with marshaling methods, which the puts of other versions have to keep.
func (t *Table) NeedsAdmission(c tablecatalog.Catalog) bool {
	for record, paths := range t.Codec.Records() { // A record that release 0.12 has not begun is left to Prepare too.
		if len(c.Fields[record]) > 0 && rowcodec.Recorded(c.Fields).Lacks(record, paths) {
			return true
		}
	}
	isNew := c.Encoding.Codec == "" && len(c.Indexes) == 0
	hasDetails := len(c.Fields["()"]) > 0 // Every release since 0.6 records this detail of the whole row.
	return isNew || slices.ContainsFunc(t.kinds(), func(f rowcodec.FieldKind) bool {
		recorded := c.Fields[f.Stored]
		return !slices.Contains(recorded, f.Kind) && (len(recorded) > 0 || !f.Detail || hasDetails)
	})
}

// AdmitKinds records this program's kinds, and its version as the last one, or fails if it can't read the stored rows.
func (t *Table) AdmitKinds(tx *txn.Tx, c tablecatalog.Catalog) (tablecatalog.Catalog, error) {
	changed, unrecorded := t.unlistedKinds(c)
	if len(changed)+len(unrecorded) == 0 {
		c, differs := c.WithVersion(t.version().Version)
		fields, adds := rowcodec.Recorded(c.Fields).With(t.Codec.Records())
		c.Fields = fields
		if differs || adds {
			t.WriteCatalog(tx, c)
		}
		return c, nil
	}
	// Tracking the rows would gain nothing, because programs with the recorded kinds may go on writing afterwards.
	from := source.In(tx).Untracked()
	if err := from.Confirm(); err != nil {
		return c, err
	}
	if err := t.checkChanged(from, c, changed); err != nil {
		return c, err
	}
	unknown, err := t.checkUnrecorded(from, unrecorded)
	if err != nil {
		return c, err
	}
	c, _ = t.LatestCatalog(tx, c).WithVersion(t.version().Version)
	c.Fields = withKinds(c.Fields, slices.Concat(t.kinds(), unknown))
	c.Fields, _ = rowcodec.Recorded(c.Fields).With(t.Codec.Records())
	t.WriteCatalog(tx, c)
	return c, nil
}

// unlistedKinds returns this program's kinds that the catalog lacks, by whether it knows the field's earlier kind.
func (t *Table) unlistedKinds(c tablecatalog.Catalog) (changed, unrecorded []rowcodec.FieldKind) {
	for _, f := range t.kinds() {
		switch recorded := c.Fields[f.Stored]; {
		case slices.Contains(recorded, f.Kind):
		case len(recorded) == 0, slices.Contains(recorded, unknownKind):
			unrecorded = append(unrecorded, f)
		default:
			changed = append(changed, f)
		}
	}
	return changed, unrecorded
}

// withKinds returns a copy of fields that has these kinds too.
func withKinds(fields map[string][]string, kinds []rowcodec.FieldKind) map[string][]string {
	all := map[string][]string{}
	maps.Copy(all, fields)
	for _, f := range kinds {
		if !slices.Contains(all[f.Stored], f.Kind) {
			all[f.Stored] = slices.Concat(all[f.Stored], []string{f.Kind})
		}
	}
	return all
}

// checkChanged reads the table, and fails if any row can't be decoded because of one of the fields, or shows that a
// field without a path was renamed.
func (t *Table) checkChanged(from source.Source, c tablecatalog.Catalog, fields []rowcodec.FieldKind) error {
	changesRest := t.changesRest(c)
	if len(fields) == 0 && !changesRest {
		return nil
	}
	for item, err := range source.Each(from, source.StartingAt(t.Rows, nil, 0)) {
		if err != nil {
			return err
		}
		_, unknown, cause := t.DecodeValue(item.Key, item.Value)
		if err := t.checkCause(c, fields, cause); err != nil {
			return err
		}
		if unknown && changesRest {
			if err := t.Codec.(*rowcodec.Codec).CheckRenamed(item.Value, nil); err != nil {
				return fmt.Errorf("table %s: %w: %v", t.Name, ErrEncodingMismatch, err)
			}
		}
	}
	return nil
}

// hasRest reports whether the row has more fields than a catalog records by their paths.
func (t *Table) hasRest() bool {
	kinds := t.kinds()
	return len(kinds) > 0 && kinds[len(kinds)-1].IsRest()
}

// changesRest reports whether those fields differ from the ones of each admitted program. Release 0.5 records nothing
// about them, and may have admitted this very program.
func (t *Table) changesRest(c tablecatalog.Catalog) bool {
	if !t.hasRest() || len(c.Fields["()"]) == 0 {
		return false
	}
	rest := t.kinds()[len(t.kinds())-1]
	return !slices.Contains(c.Fields[rest.Stored], rest.Kind)
}

// CheckOmitted is checkChanged for the unreadable rows that a query omits. A program that only reads is never
// admitted, and would otherwise be told that such a row does not exist.
func (t *Table) CheckOmitted(from source.Source, rows []Decoded) error {
	if len(rows) == 0 {
		return nil
	}
	c, err := t.ReadAnyCatalog(from)
	if err != nil {
		return err
	}
	changed, _ := t.unlistedKinds(c)
	for _, row := range rows {
		cause := t.Errors.ValueCause(row.Err)
		if cause == nil { // The cause is not the row's value.
			continue
		}
		if err := t.checkCause(c, changed, cause); err != nil {
			return err
		}
	}
	return nil
}

// checkCause fails if one of the changed fields has caused a row's error, which may be nil.
func (t *Table) checkCause(c tablecatalog.Catalog, changed []rowcodec.FieldKind, cause error) error {
	for _, f := range changed {
		if f.Contains(cause) {
			return t.kindMismatch(f, "a "+strings.Join(c.Fields[f.Stored], " or "), cause)
		}
	}
	return nil
}

// checkUnrecorded fails if one of the fields makes all of the first rows unreadable. Without a record, this may
// be the program that wrote the table, and a few bad rows must not stop it.
// It returns the fields that make only some of them unreadable, with unknownKind.
func (t *Table) checkUnrecorded(
	from source.Source, fields []rowcodec.FieldKind,
) (unknown []rowcodec.FieldKind, _ error) {
	if len(fields) == 0 {
		return nil, nil
	}
	var rows int
	var cause error
	failures := map[rowcodec.FieldKind]int{}
	for item, err := range source.Each(from, source.StartingAt(t.Rows, nil, sampleRows)) {
		if err != nil {
			return nil, err
		}
		rows++
		_, _, cause = t.DecodeValue(item.Key, item.Value)
		for _, f := range fields {
			if f.Caused(cause) {
				failures[f]++
			}
		}
	}
	for _, f := range fields {
		switch {
		case failures[f] == 0:
		case failures[f] == rows && !f.Detail: // Release 0.5 may have admitted this very program without its details.
			return nil, t.kindMismatch(f, "something else", cause)
		default:
			f.Kind = unknownKind
			unknown = append(unknown, f)
		}
	}
	return unknown, nil
}

func (t *Table) kindMismatch(f rowcodec.FieldKind, stored string, cause error) error {
	what := "field " + f.Go
	if f.Go == "" {
		what = "the row"
	}
	return fmt.Errorf("table %s: %w: %s is a %s here and %s in the store (%v); declare the stored type, "+
		"store the field under a new name, or declare a table.Convert and call Prepare",
		t.Name, ErrEncodingMismatch, what, f.Kind, stored, cause)
}

// sampleRows is how many rows show whether a program can read a field that the catalog lacks.
const sampleRows = 128

// AddedFields returns the paths of V that a catalog lacks.
func (t *Table) AddedFields(c tablecatalog.Catalog) (added []string) {
	for _, f := range t.kinds() {
		if !f.Detail && len(c.Fields[f.Stored]) == 0 {
			added = append(added, f.Stored)
		}
	}
	return added
}
