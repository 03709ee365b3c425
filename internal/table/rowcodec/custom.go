package rowcodec

import (
	"bytes"
	"fmt"
	"reflect"
	"strings"
)

// Custom gives a user's codec the methods of [Codec]. It knows no fields.
type Custom struct {
	Codec interface {
		Marshal(value any) ([]byte, error)
		Unmarshal(data []byte, pointer any) error
	}
}

// Marshal fails if the result can't be decoded.
func (c Custom) Marshal(pointer any) ([]byte, error) {
	value := reflect.ValueOf(pointer).Elem()
	data, err := c.Codec.Marshal(value.Interface())
	if err != nil {
		return nil, err
	}
	if err := c.Codec.Unmarshal(data, reflect.New(value.Type()).Interface()); err != nil {
		return nil, fmt.Errorf("it cannot be read back by its Codec: %w", err)
	}
	return bytes.Clone(data), nil // The codec may return the row's own memory, which the caller may reuse.
}

// Unmarshal never finds an unknown field.
func (c Custom) Unmarshal(data []byte, pointer any) (bool, error) {
	return false, c.Codec.Unmarshal(data, pointer)
}

// ForIndexes returns pointer.
func (Custom) ForIndexes(_ []byte, pointer any) any { return pointer }

// KeepUnknown returns updated, because that is up to the user's codec.
func (Custom) KeepUnknown(_, updated []byte, _ Recorded) ([]byte, error) {
	return updated, nil
}

// KeepsNoAddress returns false.
func (Custom) KeepsNoAddress() bool { return false }

// Class returns no class.
func (Custom) Class() string { return "" }

// Kinds returns nil.
func (Custom) Kinds() []FieldKind { return nil }

// Records returns nil.
func (Custom) Records() Recorded { return nil }

// Name returns the name that the catalog records. It omits type arguments, because they usually name the row's type,
// which may be renamed.
func (c Custom) Name() string {
	if named, ok := c.Codec.(interface{ CodecName() string }); ok {
		return strings.ToValidUTF8(named.CodecName(), "?")
	}
	name, _, _ := strings.Cut(reflect.TypeOf(c.Codec).String(), "[")
	return strings.TrimPrefix(name, "*")
}
