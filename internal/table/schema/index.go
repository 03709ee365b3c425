package schema

import (
	"errors"
	"fmt"
	"reflect"
	"runtime"
	"slices"
	"strconv"
	"strings"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/api/txscope"
	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/internal/table/tablekey"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// maxIndexes limits the indexes that a table declares.
const maxIndexes = 64

// Index is the part of an index that a table uses, without the type of its values.
type Index struct {
	// Name includes the version, if that is above 1.
	Name string
	tablecatalog.Definition
	// Values returns the encoded index values of a row, sorted and without repetitions.
	Values func(row any) ([]string, error)
	// HasValue, if set, reports whether Values would return this one. It makes less garbage.
	HasValue func(row any, value []byte) bool
	Keys     *tablekey.Shape
	// Function is the name of the index function in the executable.
	Function string
	// Instance tells the function from other closures with that name.
	Instance txscope.Instance
}

// decode returns one of the results of x.Values, for an error message.
func (x *Index) decode(encoded string) any {
	value := reflect.New(x.Keys.Type)
	_ = x.Keys.DecodeInto(value.Interface(), []byte(encoded)) // The same format has encoded it.
	return value.Elem().Interface()
}

// SetFunction records the identity of the program's index function.
func (x *Index) SetFunction(function any) {
	x.Function = runtime.FuncForPC(reflect.ValueOf(function).Pointer()).Name()
	x.Instance = txscope.InstanceOf(function)
}

// DeclareIndex adds an index under a name, or renames it. It panics if that fails, or if err is not nil.
func (t *Table) DeclareIndex(x *Index, name string, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	isNew := x.Name == ""
	if other := FindIndex(t.indexes, name); other != nil && other != x {
		err = errors.New("it is declared twice")
	} else if isNew && len(t.indexes) == maxIndexes {
		err = fmt.Errorf("a table can have at most %d indexes", maxIndexes)
	}
	if err := errors.Join(tablecatalog.CheckName(name), err); err != nil {
		panic(fmt.Sprintf("table %s: index %q: %v", t.Name, name, err))
	}
	x.Name = name
	if isNew {
		t.indexes = append(t.indexes, x)
	}
}

// Indexes returns the declared indexes. The caller must not modify the slice.
func (t *Table) Indexes() []*Index {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.indexes
}

// versionMark separates an index's name from its version.
const versionMark = "..v"

// SetVersion renames a declared index for a version. It panics if that is below 1.
func (t *Table) SetVersion(x *Index, version int) {
	var err error
	name := x.Name
	if version < 1 {
		err = fmt.Errorf("expected a version of at least 1, found %d", version)
	} else if version > 1 {
		name += versionMark + strconv.Itoa(version)
	}
	t.DeclareIndex(x, name, err)
}

// IsVersionOf reports whether an index in the catalog is a version of the named one.
func IsVersionOf(index, name string) bool {
	version, found := strings.CutPrefix(index, name+versionMark)
	_, err := strconv.ParseUint(version, 10, 64)
	return index == name || (found && err == nil)
}

// EncodeValues returns count index values in their encoding, sorted and without repetitions.
func EncodeValues(keys *tablekey.Shape, count int, pointerTo func(i int) any) ([]string, error) {
	all := make([]string, count)
	buffer := make([]byte, 0, tablekey.UsualBytes)
	for i := range count {
		encoded, err := keys.AppendTo(buffer, pointerTo(i))
		if err != nil {
			return nil, err
		}
		all[i] = string(encoded)
	}
	slices.Sort(all)
	return slices.Compact(all), nil
}

// FindIndex returns the index with a name, or nil.
func FindIndex(indexes []*Index, name string) *Index {
	for _, x := range indexes {
		if x.Name == name {
			return x
		}
	}
	return nil
}

// CheckDefinition fails if the store maintains the index with another definition than the program's.
func (t *Table) CheckDefinition(x *Index, r tablecatalog.Index) error {
	if r.Maintained() && r.Definition != x.Definition {
		return t.IndexError(x.Name, ErrIndexMismatch,
			"it is %v here and %v in the store; %s", x.Definition, r.Definition, newVersionAdvice)
	}
	return nil
}

// Layout returns the keys of the generation of an index that has this record.
func (t *Table) Layout(name string, r tablecatalog.Index) tablecatalog.Layout {
	return tablecatalog.LayoutOf(t.Name, name, r)
}

// ValuesOfRow returns the encoded index values of a stored row.
func (t *Table) ValuesOfRow(x *Index, item model.Item) ([]string, error) {
	row := t.Decode(item)
	if row.Err != nil {
		return nil, row.Err
	}
	values, err := x.Values(t.Codec.ForIndexes(item.Value, row.Value))
	if err != nil {
		return nil, t.ErrorOfRow(item.Key, err)
	}
	return values, nil
}

// CheckSize fails if a row's keys in an index would be too long, or too many for any transaction.
func (t *Table) CheckSize(index string, keys tablecatalog.Layout, rowKey []byte, values []string) error {
	if len(values) > kvlimit.MaxOps {
		return t.ErrorOfRow(source.Join(t.Rows, rowKey), &model.InvalidError{
			Field: "index " + index, Err: model.ErrTooLarge,
			Problem: fmt.Sprintf("expected at most %d writes in a transaction, found %d values",
				kvlimit.MaxOps, len(values)),
		})
	}
	if size := keys.LongestKey(values, rowKey); size > kvlimit.MaxKeyBytes {
		return t.ErrorOfRow(source.Join(t.Rows, rowKey), &model.InvalidError{
			Field: "index " + index, Err: model.ErrTooLarge,
			Problem: fmt.Sprintf("expected an entry of at most %d bytes, found %d", kvlimit.MaxKeyBytes, size),
		})
	}
	return nil
}

// HasIndexWork reports whether a table that exists lacks a declared index, or still has a retired one.
func (t *Table) HasIndexWork(c tablecatalog.Catalog) bool {
	if c.Format == 0 {
		return false
	}
	for _, x := range t.Indexes() {
		switch r := c.Indexes[x.Name]; {
		case r.Built(), r.Rebuild, r.Unwanted():
		case r.Abandoned(): // It would take the space of other writes again, so it waits for a query.
		default:
			return true
		}
	}
	return t.retiresAny() && t.MayDrop(c, false)
}
