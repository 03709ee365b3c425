package tableview

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
)

// maxNamedFields limits the fields that an error lists.
const maxNamedFields = 40

// recordedFields has the paths that a catalog records, without the brackets of lists. The value is true if the catalog
// can't know the fields below the path, as in a Go map. It is empty if only the rows can tell their fields.
type recordedFields map[string]bool

func fieldsOf(c tablecatalog.Catalog) recordedFields {
	if _, truncated := c.Fields["..."]; truncated {
		return nil
	}
	fields := recordedFields{}
	for key, kinds := range c.Fields {
		if tablecatalog.IsRecord(key) || strings.Contains(key, "[key]") {
			continue
		}
		key, isDetail := strings.CutSuffix(key, "()")
		path := strings.TrimPrefix(strings.ReplaceAll(key, "[]", ""), ".")
		_, hasDetail := c.Fields[key+"()"]
		switch {
		case isDetail:
			fields[path] = fields[path] || slices.ContainsFunc(kinds, hidesFields)
		case hasDetail:
			fields[path] = fields[path] || slices.Contains(kinds, "unknown")
		default:
			fields[path] = fields[path] || slices.Contains(kinds, "map") || slices.Contains(kinds, "other")
		}
	}
	if fields[""] {
		return nil
	}
	delete(fields, "")
	return fields
}

// hidesFields reports whether the values of a Go type may have other names in them than its recorded paths.
func hidesFields(detail string) bool {
	return detail != "struct" && detail != "slice" && !strings.HasPrefix(detail, "sequence of ")
}

// has reports whether rows are known to have a path. It returns false without an error if only the rows can tell.
func (f recordedFields) has(table, path string) (bool, error) {
	if len(f) == 0 {
		return false, nil
	}
	for outer, open := range f {
		if open && strings.HasPrefix(path, outer+".") {
			return false, nil
		}
	}
	if _, found := f[path]; found {
		return true, nil
	}
	names := slices.Sorted(maps.Keys(f))
	more := ""
	if len(names) > maxNamedFields {
		more = fmt.Sprintf(" and %d more", len(names)-maxNamedFields)
		names = names[:maxNamedFields]
	}
	return false, invalid("where", "table %s has no field %.80q; it has %.80q%s", table, path, names, more)
}
