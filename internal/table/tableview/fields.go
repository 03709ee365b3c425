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

// recordedFields has the paths that a catalog records, without the brackets of lists. It is empty if only the rows can
// tell their fields.
type recordedFields map[string]recordedField

type recordedField struct {
	// open is set if the catalog can't know the fields below the path, as in a Go map.
	open bool
	// kinds are those of the field, or of its elements.
	kinds kinds
}

func fieldsOf(c tablecatalog.Catalog) recordedFields {
	if _, truncated := c.Fields["..."]; truncated {
		return nil
	}
	fields := recordedFields{}
	for key, names := range c.Fields {
		if tablecatalog.IsRecord(key) || strings.Contains(key, "[key]") {
			continue
		}
		key, isDetail := strings.CutSuffix(key, "()")
		path := strings.TrimPrefix(strings.ReplaceAll(key, "[]", ""), ".")
		_, hasDetail := c.Fields[key+"()"]
		f := fields[path]
		switch {
		case isDetail:
			f.open = f.open || slices.ContainsFunc(names, hidesFields)
		case hasDetail:
			f.open = f.open || slices.Contains(names, "unknown")
		default:
			f.open = f.open || slices.Contains(names, "map") || slices.Contains(names, "other")
		}
		if !isDetail {
			f.kinds |= kindsNamed(names)
		}
		if f.open { // Its path also stands for the values of a Go map, and for a struct that is stored as a list.
			f.kinds = anyKind
		}
		fields[path] = f
	}
	if fields[""].open {
		return nil
	}
	delete(fields, "")
	return fields
}

// kindsNamed converts the kinds of a catalog.
func kindsNamed(names []string) (set kinds) {
	for _, name := range names {
		switch name {
		case "list": // Its elements have a record of their own.
		case "string":
			set |= textKind
		case "number":
			set |= numberKind
		case "bool":
			set |= boolKind
		case "time":
			set |= timeKind
		case "map":
			set |= objectKind
		default:
			return anyKind
		}
	}
	return set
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
	for outer, field := range f {
		if field.open && strings.HasPrefix(path, outer+".") {
			return false, nil
		}
	}
	if _, found := f[path]; found {
		return true, nil
	}
	names := listOfFields(slices.Sorted(maps.Keys(f)))
	return false, invalid("where", "table %s has no field %.80q; it has %s", table, path, names)
}

func listOfFields(names []string) string {
	if len(names) > maxNamedFields {
		return fmt.Sprintf("%.80q and %d more", names[:maxNamedFields], len(names)-maxNamedFields)
	}
	return fmt.Sprintf("%.80q", names)
}
