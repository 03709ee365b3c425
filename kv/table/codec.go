package table

import (
	"encoding/json"
	"errors"
	"reflect"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/table/rowcodec"
	"github.com/ledgerkv/ledgerkv/internal/table/schema"
)

// Codec converts a table's values to bytes and back. It must be safe for concurrent use. A table
// refuses a value that its Codec can't decode again. Keeping all fields, including those that only
// other programs know, is up to the Codec.
//
// The store records the name of the Codec's type, such as "main.gobCodec", and a program with another
// name gets ErrEncodingMismatch. A method CodecName() string overrides the name. Add one to rename the
// type, or if the type's fields select its format.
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

// msgpackCodec is the name of the default codec in the catalog.
const msgpackCodec = "msgpack"

// newRowCodec returns the codec for values of type t, and its name in the catalog.
func newRowCodec(codec Codec, t reflect.Type) (schema.Codec, string, error) {
	switch codec.(type) {
	case nil:
		c := rowcodec.Msgpack(t)
		return c, msgpackCodec, c.StoresNothing()
	case JSON:
		c := rowcodec.JSON(t)
		return c, "json", c.StoresNothing()
	case *JSON:
		return rowcodec.JSON(t), "json", nil
	}
	custom := rowcodec.Custom{Codec: codec}
	return custom, "custom:" + custom.Name(), nil
}

// newLocalizer returns the function for schema.Declaration.Localize.
func newLocalizer(codec schema.Codec, zone *time.Location) (func(any) any, error) {
	builtin, ok := codec.(*rowcodec.Codec)
	if zone != nil && !ok {
		return nil, errors.New("expected no Location with a custom Codec; set the zone in its Unmarshal method")
	}
	return func(value any) any {
		if zone != nil && value != nil {
			builtin.MoveTimes(value, zone)
		}
		return value
	}, nil
}
