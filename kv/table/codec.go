package table

import (
	"bytes"
	"encoding"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/ledgerkv/ledgerkv/internal/msgpackscan"
)

// Codec converts a table's values to bytes and back. It must be safe for concurrent use.
type Codec interface {
	// Marshal encodes a value of the table's value type.
	Marshal(value any) ([]byte, error)
	// Unmarshal decodes data into pointer, which points to a zero value of the table's value type.
	// It must not modify data.
	Unmarshal(data []byte, pointer any) error
}

// JSON is a Codec that uses package encoding/json.
type JSON struct{}

// Marshal calls json.Marshal with a pointer to the value.
func (JSON) Marshal(value any) ([]byte, error) { return json.Marshal(addressable(value)) }

// Unmarshal calls json.Unmarshal.
func (JSON) Unmarshal(data []byte, pointer any) error { return json.Unmarshal(data, pointer) }

// addressable returns a pointer to a copy of value. Without one, encoders can't call marshaling
// methods with a pointer receiver, such as those of big.Int, although decoders call their inverses.
func addressable(value any) any {
	v := reflect.ValueOf(value)
	if !v.IsValid() || v.Kind() == reflect.Pointer {
		return value
	}
	pointer := reflect.New(v.Type())
	pointer.Elem().Set(v)
	return pointer.Interface()
}

// checkStorable fails if one of the built-in codecs would drop all of a struct's fields, which it
// does without an error if they are unexported.
func checkStorable[V any](codec Codec) error {
	t := reflect.TypeFor[V]()
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	_, isJSON := codec.(JSON)
	if codec != nil && !isJSON || t.Kind() != reflect.Struct || t.NumField() == 0 {
		return nil
	}
	if marshalsItself(reflect.New(t).Interface(), isJSON) ||
		slices.ContainsFunc(reflect.VisibleFields(t), reflect.StructField.IsExported) {
		return nil
	}
	return fmt.Errorf("expected exported fields in %v, or a marshaling method for its codec; only those are stored", t)
}

// marshalsItself reports whether a value has a marshaling method that the built-in codec calls.
func marshalsItself(value any, isJSON bool) bool {
	switch value.(type) {
	case encoding.TextMarshaler:
		return true
	case encoding.BinaryMarshaler, msgpack.Marshaler, msgpack.CustomEncoder:
		if !isJSON {
			return true
		}
	}
	_, hasJSON := value.(json.Marshaler)
	return isJSON && hasJSON
}

// msgpackCodec is the default. It encodes a struct as a map from field names to values.
type msgpackCodec struct{}

func (msgpackCodec) Marshal(value any) ([]byte, error) {
	var out bytes.Buffer
	encoder := msgpack.GetEncoder()
	defer msgpack.PutEncoder(encoder)
	encoder.Reset(&out)
	encoder.UseCompactInts(true)
	if err := encoder.Encode(addressable(value)); err != nil {
		return nil, err
	}
	// Don't store what Unmarshal would refuse.
	return out.Bytes(), msgpackscan.Check(out.Bytes())
}

func (msgpackCodec) Unmarshal(data []byte, pointer any) (err error) {
	// The library allocates whatever length an array claims, recurses without a limit and ignores
	// trailing bytes.
	if err := msgpackscan.Check(data); err != nil {
		return err
	}
	// It also panics on some valid data, such as an array as the key of a map[any]any.
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("msgpack: %v", cause)
		}
	}()
	return msgpack.Unmarshal(data, pointer)
}
