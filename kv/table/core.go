package table

import (
	"bytes"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/table/rowcodec"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// core is a table without its type parameters. It has all the logic, so that the compiler does not
// repeat that for every Table type. Its values are pointers to V.
type core struct {
	name string
	// These are the prefixes of rows, of the markers of rows that own their lease, and of deadlines.
	rows, ttls, deadlines string
	catalogKey            []byte

	codec    rowCodec
	newValue func() any
	parseKey func(rowKey []byte) (any, error)
	encoding func() encoding
	kinds    func() []rowcodec.FieldKind
	// options are those of the declaration.
	options Options
	// localize applies Options.Location to a value, which may be nil, and returns it. Index functions must not
	// see the result, or programs in different zones would disagree on a row's entries.
	localize func(value any) any

	// parsed saves parsing the same catalog on every write.
	parsed atomic.Pointer[parsedCatalog]
	stores storeStates

	mu sync.RWMutex
	// These are only appended to.
	indexes    []*index
	retired    []retirement
	migrations []migration
}

func (t *core) declaredIndexes() []*index {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.indexes
}

// rowKey returns the encoded key that follows the prefix in a row's key in the store.
func (t *core) rowKey(storeKey []byte) []byte { return storeKey[len(t.rows):] }

// decodeKey returns the key of a row, as a K.
func (t *core) decodeKey(storeKey []byte) (any, error) {
	key, err := t.parseKey(t.rowKey(storeKey))
	if err != nil {
		return nil, &DecodeError{StoreKey: storeKey, Err: err}
	}
	return key, nil
}

// decodeValue returns the value of a row, and whether the row may have fields that V lacks.
func (t *core) decodeValue(storeKey, data []byte) (value any, unknown bool, err error) {
	value = t.newValue()
	if unknown, err = t.codec.Unmarshal(data, value); err != nil {
		key, _ := t.decodeKey(storeKey) // The error has no key if that can't be decoded either.
		return nil, false, &DecodeError{StoreKey: storeKey, Key: key, Err: err}
	}
	return value, unknown, nil
}

// decoded is as much of a row as could be decoded. err concerns only this row.
type decoded struct {
	key, value any
	revision   model.Revision
	// unknown is set if the row may have fields that V lacks.
	unknown bool
	err     error
}

func (t *core) decode(item model.Item) decoded {
	row := decoded{revision: item.ModRevision}
	if row.key, row.err = t.decodeKey(item.Key); row.err == nil {
		row.value, row.unknown, row.err = t.decodeValue(item.Key, item.Value)
	}
	return row
}

// indexKeys is the prefix of all keys of one generation of an index.
type indexKeys string

const entriesDir, referencesDir = "value/", "row/"

func (t *core) indexKeys(name string, generation uint64) indexKeys {
	return indexKeys(t.name + "/index/" + name + "/" + strconv.FormatUint(generation, 10) + "/")
}

// entries is the prefix of the entries. An index value and a row key follow it.
func (k indexKeys) entries() string { return string(k) + entriesDir }

func (k indexKeys) entry(value string, rowKey []byte) []byte { return k.key(entriesDir, value, rowKey) }

// reference returns the key of a row under references.
func (k indexKeys) reference(rowKey []byte) []byte { return k.key(referencesDir, "", rowKey) }

func (k indexKeys) key(dir, value string, rowKey []byte) []byte {
	key := make([]byte, 0, len(k)+len(dir)+len(value)+len(rowKey))
	key = append(append(key, k...), dir...)
	return append(append(key, value...), rowKey...)
}

// references is the prefix of the keys that list each row's index values. Old entries are found
// there, so removing them depends neither on decoding the old row nor on the index function.
func (k indexKeys) references() string { return string(k) + referencesDir }

// marks is the prefix of the keys that mark pending rows. It is as long as that of references.
func (k indexKeys) marks() string { return string(k) + "new/" }

// progress holds the position of a build, and releasedProgress that of a build by release 0.3.
func (k indexKeys) progress() []byte         { return []byte(k + "scan") }
func (k indexKeys) releasedProgress() []byte { return []byte(k + "build") }

// guard makes the writers conflict that enforce an unbuilt unique index. See also touchInvalid.
func (k indexKeys) guard() []byte { return []byte(k + "guard") }

// join returns prefix followed by an encoded key.
func join(prefix string, key []byte) []byte {
	return append(append(make([]byte, 0, len(prefix)+len(key)), prefix...), key...)
}

// successor returns the smallest key that is greater than key.
func successor(key []byte) []byte { return append(bytes.Clone(key), 0) }

// bound cuts the bound of a range. Keys are shorter than the limit, so it selects the same keys.
func bound(key []byte) []byte { return key[:min(len(key), model.MaxBoundBytes)] }

// startingAt selects up to limit keys under prefix, from prefix+first on.
func startingAt(prefix string, first []byte, limit int) model.RangeOptions {
	return model.RangeOptions{From: bound(join(prefix, first)), To: model.PrefixEnd([]byte(prefix)), Limit: limit}
}

// indexError returns an error about an index that wraps cause.
func (t *core) indexError(index string, cause error, format string, args ...any) error {
	return fmt.Errorf("table %s: index %s: %w: %w", t.name, index, cause, fmt.Errorf(format, args...))
}

// invalid returns the error for an invalid argument.
func (t *core) invalid(argument string, problem error) error {
	return &model.InvalidError{Field: "table " + t.name + ": " + argument, Problem: problem.Error()}
}
