package table

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

const (
	// maxIndexes limits the indexes that a table declares.
	maxIndexes = 64
	// maxValues limits the values of one row in one index.
	maxValues = 1024
)

// Secondary is a secondary index, which finds the rows of a Table[K, V] by index values of type I.
// Declare it with [Index] or one of that function's variants. A Secondary is safe for concurrent
// use.
type Secondary[I, K, V any] struct {
	table *Table[K, V]
	index *index[V]
	keys  keyCodec[I]
}

// index is the part of an index that a table uses, without the type of its values.
type index[V any] struct {
	name string
	definition
	// values returns the encoded index values of a row, sorted and without repetitions.
	values func(V) ([]string, error)
	// decode returns an index value for an error message.
	decode func(encoded string) any
}

// Index declares an index of t. The "value" argument is the index function, which computes a row's
// index value. Queries find rows by their index values. Declare the index where you declare the
// table, before your program writes to the table. If the table already has rows, call
// [Secondary.Build].
//
// The index function must depend only on its argument. The argument is the row's value as it would
// be read back, that is, after the table's [Codec] has encoded and decoded it. To change what the
// function returns for existing rows, declare an index with a new name, or call Rebuild.
//
// Index names follow the same rules as table names (see [New]). The type I must be one of the key
// types listed in the package documentation. Index panics if the name or the type is invalid. It
// also panics if t already has an index with this name, or already has 64 indexes.
func Index[I, K, V any](t *Table[K, V], name string, value func(V) I) *Secondary[I, K, V] {
	return declare(t, name, false, func(v V) []I { return []I{value(v)} })
}

// UniqueIndex is like Index, but a write fails with ErrDuplicate if another row has the same index
// value. On a table that already has rows, uniqueness is guaranteed only once Build has completed.
func UniqueIndex[I, K, V any](t *Table[K, V], name string, value func(V) I) *Secondary[I, K, V] {
	return declare(t, name, true, func(v V) []I { return []I{value(v)} })
}

// MultiIndex is like Index, but a row can have up to 1,024 index values. A row may also have no
// index value.
func MultiIndex[I, K, V any](t *Table[K, V], name string, values func(V) []I) *Secondary[I, K, V] {
	return declare(t, name, false, values)
}

// UniqueMultiIndex is like MultiIndex, but no two rows may share an index value. You can also use
// it for an optional unique field. To do so, return nil from the index function for rows in which
// the field is unset.
func UniqueMultiIndex[I, K, V any](t *Table[K, V], name string, values func(V) []I) *Secondary[I, K, V] {
	return declare(t, name, true, values)
}

func declare[I, K, V any](t *Table[K, V], name string, unique bool, values func(V) []I) *Secondary[I, K, V] {
	keys, err := newKeyCodec[I](false)
	t.mu.Lock()
	defer t.mu.Unlock()
	if findIndex(t.indexes, name) != nil {
		err = errors.New("it is declared twice")
	} else if len(t.indexes) == maxIndexes {
		err = fmt.Errorf("a table can have at most %d indexes", maxIndexes)
	}
	if err := errors.Join(checkName(name), err); err != nil {
		panic(fmt.Sprintf("table %s: index %q: %v", t.space.name, name, err))
	}
	var classes []string
	for _, f := range keys.fields {
		classes = append(classes, string(f.class))
	}
	x := &index[V]{name: name, definition: definition{Type: strings.Join(classes, ","), Unique: unique}}
	x.values = func(row V) ([]string, error) {
		encoded, err := encodeValues(keys, values(row))
		if err != nil {
			return nil, t.space.invalid("index "+name, err)
		}
		return encoded, nil
	}
	x.decode = func(encoded string) any {
		value, _ := keys.decode([]byte(encoded)) // It comes from x.values.
		return value
	}
	t.indexes = append(t.indexes, x)
	return &Secondary[I, K, V]{t, x, keys}
}

func encodeValues[I any](keys keyCodec[I], values []I) ([]string, error) {
	if len(values) > maxValues {
		return nil, fmt.Errorf("expected at most %d values for a row, found %d", maxValues, len(values))
	}
	all := make([]string, len(values))
	for i, value := range values {
		encoded, err := keys.encode("", value)
		if err != nil {
			return nil, err
		}
		all[i] = string(encoded)
	}
	slices.Sort(all)
	return slices.Compact(all), nil
}

func findIndex[V any](indexes []*index[V], name string) *index[V] {
	for _, x := range indexes {
		if x.name == name {
			return x
		}
	}
	return nil
}

// matches fails if the store's index has another definition than the program's.
func (x *index[V]) matches(s *keyspace, r indexRecord) error {
	if r.definition != x.definition {
		return s.indexError(x.name, ErrIndexMismatch, "it is %v here and %v in the store; rename it, or call Rebuild",
			x.definition, r.definition)
	}
	return nil
}

// All yields the values of the rows that have the given index value, in key order. For consistency
// and errors, see [Query.Rows].
func (x *Secondary[I, K, V]) All(ctx context.Context, db model.DB, value I) iter.Seq2[V, error] {
	return valuesOf(x.Where(value).Rows(ctx, db))
}

// Where returns a query for the rows that have the given index value, in key order.
func (x *Secondary[I, K, V]) Where(value I) Query[I, K, V] {
	prefix, err := x.keys.encode(lowest, value)
	return x.Query().narrow("value", prefix, model.PrefixEnd(prefix), err)
}

// Query returns a query for all rows in the index, ordered by index value and then by key. A row
// appears once for each of its index values.
func (x *Secondary[I, K, V]) Query() Query[I, K, V] {
	return Query[I, K, V]{table: x.table, index: x.index, order: x.keys, from: lowest, to: highest}
}

// readable returns the keys of an index that can be queried.
func (x *index[V]) readable(s *keyspace, from source) (indexKeys, error) {
	c, err := s.readCatalog(from)
	if err != nil {
		return "", err
	}
	r, recorded := c.Indexes[x.name]
	switch {
	case r.State == stateReady:
		return s.indexKeys(x.name, r), x.matches(s, r)
	case r.State == stateBuilding:
		return "", s.indexError(x.name, ErrNotBuilt, "its build has not completed; call Build, which resumes it")
	case !recorded:
		// The first write of a new table records its indexes. Until then, generation 0 has no entries.
		if empty, err := s.isEmpty(from); empty || err != nil {
			return s.indexKeys(x.name, r), err
		}
	}
	return "", s.indexError(x.name, ErrNotBuilt, "it was dropped, or the table had rows before it; call Build")
}
