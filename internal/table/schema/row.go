package schema

import (
	"bytes"

	"github.com/ledgerkv/ledgerkv/internal/table/rowcodec"
	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Codec is the codec of one table. *rowcodec.Codec describes the methods in full.
type Codec interface {
	// Marshal and Unmarshal convert a value. unknown is set if the data may have fields that the value lacks.
	// The result of Marshal shares no memory with the value.
	Marshal(pointer any) ([]byte, error)
	Unmarshal(data []byte, pointer any) (unknown bool, err error)
	// ForIndexes returns the value that index functions get for a decoded row.
	ForIndexes(data []byte, pointer any) any
	// KeepUnknown returns an updated row with the stored fields that the program lacks.
	KeepUnknown(stored, updated []byte, recorded rowcodec.Recorded) ([]byte, error)
	// KeepsNoAddress reports whether the memory of a decoded value may be reused.
	KeepsNoAddress() bool
	// Class, Kinds and Records describe the values for the catalog.
	Class() string
	Kinds() []rowcodec.FieldKind
	Records() rowcodec.Recorded
}

// RowKey returns the encoded key that follows the prefix in a row's key in the store.
func (t *Table) RowKey(storeKey []byte) []byte { return storeKey[len(t.Rows):] }

// StoreKeys is the inverse of RowKey, for several rows.
func (t *Table) StoreKeys(rowKeys [][]byte) (keys [][]byte) {
	for _, rowKey := range rowKeys {
		keys = append(keys, source.Join(t.Rows, rowKey))
	}
	return keys
}

// Encode returns the bytes of a row.
func (t *Table) Encode(storeKey []byte, value any) ([]byte, error) {
	data, err := t.Codec.Marshal(value)
	if err != nil {
		return nil, t.ErrorOfRow(storeKey, t.Invalid("value", err))
	}
	return data, nil
}

// Decoded is as much of a row as could be decoded. Err concerns only this row.
type Decoded struct {
	// Key is a K, or in a query also a pointer to one. Value is a pointer to a V.
	Key, Value any
	Revision   model.Revision
	// Unknown is set if the row may have fields that V lacks.
	Unknown bool
	Err     error
}

// Decode decodes a stored row.
func (t *Table) Decode(item model.Item) Decoded {
	row := Decoded{Revision: item.ModRevision}
	if row.Key, row.Err = t.DecodeKey(item.Key); row.Err == nil {
		row.Value, row.Unknown, row.Err = t.DecodeValue(item.Key, item.Value)
	}
	return row
}

// DecodeKey returns the key of a row, as a K.
func (t *Table) DecodeKey(storeKey []byte) (any, error) {
	key, err := t.ParseKey(t.RowKey(storeKey))
	if err != nil {
		return nil, t.Errors.Undecodable(bytes.Clone(storeKey), nil, err) // A query reuses the memory.
	}
	return key, nil
}

// DecodeKeyInto is DecodeKey with ParseKeyInto.
func (t *Table) DecodeKeyInto(pointer any, storeKey []byte) (any, error) {
	key, err := t.ParseKeyInto(pointer, t.RowKey(storeKey))
	if err != nil {
		return t.DecodeKey(storeKey)
	}
	return key, nil
}

// DecodeValue returns the value of a row, and whether the row may have fields that V lacks.
func (t *Table) DecodeValue(storeKey, data []byte) (value any, unknown bool, err error) {
	return t.DecodeValueInto(t.NewValue(), storeKey, data)
}

// DecodeValueInto is DecodeValue with a pointer to a zero V.
func (t *Table) DecodeValueInto(value any, storeKey, data []byte) (_ any, unknown bool, err error) {
	if unknown, err = t.Codec.Unmarshal(data, value); err != nil {
		return nil, false, t.decodeError(storeKey, err)
	}
	return value, unknown, nil
}
