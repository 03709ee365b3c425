package table

import (
	"errors"
	"reflect"
	"slices"
	"strings"

	"github.com/ledgerkv/ledgerkv/internal/table/rowcodec"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// A program that the table has not had before a migration, and that lacks one of its fields, may be older than the
// migration or may have removed the field since. It is older if the migration fills that field, which only running the
// migration can show.

// migratedIfFilling is migrated for a row of such a program.
func (t *core) migratedIfFilling(c catalog, m migration, item model.Item) ([]byte, error) {
	data, err := t.migrated(c, m, item)
	if errors.Is(err, ErrDeleteRow) {
		return item.Value, nil
	}
	if err != nil {
		return nil, err
	}
	value, _, err := t.decodeValue(item.Key, data)
	if err != nil {
		return nil, err
	}
	isFilled := func(f rowcodec.FieldKind) bool {
		return slices.Contains(m.ifFills, f.Stored) && isSetAt(reflect.ValueOf(value), f.Go)
	}
	if !slices.ContainsFunc(t.kinds(), isFilled) {
		return item.Value, nil
	}
	return data, nil
}

// isSetAt reports whether v has anything but zero at a path of Go names, such as "Items[].Price".
func isSetAt(v reflect.Value, path string) bool {
	if path == "" {
		return !v.IsZero()
	}
	for v.Kind() == reflect.Pointer {
		v = v.Elem()
	}
	if rest, isElement := strings.CutPrefix(path, "[]"); isElement {
		if kind := v.Kind(); kind != reflect.Slice && kind != reflect.Array && kind != reflect.Map {
			return false
		}
		for _, element := range v.Seq2() {
			if isSetAt(element, rest) {
				return true
			}
		}
		return false
	}
	if v.Kind() != reflect.Struct {
		return false
	}
	path = strings.TrimPrefix(path, ".")
	end := strings.IndexAny(path+".", ".[")
	f, found := v.Type().FieldByName(path[:end])
	if !found {
		return false
	}
	field, err := v.FieldByIndexErr(f.Index) // It fails at an embedded pointer that is nil.
	return err == nil && isSetAt(field, path[end:])
}
