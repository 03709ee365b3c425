package tablekey

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
)

const keyRemedy = "convert it to bytes, an integer or a string, such as the As16() of a netip.Addr, " +
	"a decimal's whole number of cents, or its String() if the order doesn't matter"

// field is a scalar in a key. path leads to it through nested structs.
type field struct {
	class Class
	path  []int
}

// fieldsOf returns the scalars of a key type in order.
func fieldsOf(t reflect.Type, path []int) ([]field, error) {
	one := func(c Class) ([]field, error) { return []field{{c, path}}, nil }
	switch kind := t.Kind(); {
	case kind == reflect.String, kind == reflect.Slice && t.Elem().Kind() == reflect.Uint8:
		return one(String)
	case kind == reflect.Array && t.Elem().Kind() == reflect.Uint8:
		return one(Array)
	case kind >= reflect.Int && kind <= reflect.Uintptr:
		return one(Int)
	case kind == reflect.Bool:
		return one(Bool)
	case kind == reflect.Float32, kind == reflect.Float64:
		return one(Float)
	case kind != reflect.Struct || t.NumField() == 0:
		return nil, fmt.Errorf("expected a string, bytes, an integer, a bool, a time or a struct of them, "+
			"or in an index a float, found %v; %s", t, keyRemedy)
	case t.ConvertibleTo(timeType):
		return one(Time)
	}
	var all []field
	for i := range t.NumField() {
		if !t.Field(i).IsExported() {
			return nil, fmt.Errorf("expected only exported fields, found %s in %v; %s", t.Field(i).Name, t, keyRemedy)
		}
		fields, err := fieldsOf(t.Field(i).Type, append(slices.Clip(path), i))
		if err != nil {
			return nil, err
		}
		all = append(all, fields...)
	}
	return all, nil
}

// Classes returns the classes of the fields, as the catalog records them.
func (c *Shape) Classes() string {
	classes := make([]string, len(c.fields))
	for i, f := range c.fields {
		classes[i] = string(f.class)
	}
	return strings.Join(classes, ",")
}

// Len returns the number of fields.
func (c *Shape) Len() int { return len(c.fields) }

// IsString reports whether the field with this index can be matched by a prefix.
func (c *Shape) IsString(i int) bool { return c.fields[i].class == String }

func (f field) in(v reflect.Value) reflect.Value {
	for _, i := range f.path {
		v = v.Field(i)
	}
	return v
}

func (f field) typeIn(t reflect.Type) reflect.Type {
	if len(f.path) == 0 {
		return t
	}
	return t.FieldByIndex(f.path).Type
}

// Codec encodes row keys or index values of type T.
type Codec[T any] struct{ Shape *Shape }

// Shape is a Codec without its type parameter. The zero value has no fields.
type Shape struct {
	Type   reflect.Type
	fields []field
	// open is set for row keys. Nothing follows their last field, so it is neither escaped nor
	// terminated.
	open bool
}

// NewCodec returns the codec for row keys if open is set, and otherwise for index values.
func NewCodec[T any](open bool) (Codec[T], error) {
	format, err := NewShape(reflect.TypeFor[T](), open)
	return Codec[T]{format}, err
}

// NewShape is NewCodec for a type that is known only at run time.
func NewShape(t reflect.Type, open bool) (*Shape, error) {
	fields, err := fieldsOf(t, nil)
	for _, f := range fields {
		// Floats that print alike may differ, so a row would be hard to find again by its key.
		if open && f.class == Float {
			err = fmt.Errorf("expected a float only in an index, found %v in the key", f.typeIn(t))
		}
	}
	return &Shape{t, fields, open}, err
}

// Terminated reports whether a space follows the field with this index.
func (c *Shape) Terminated(i int) bool { return !c.open || i < len(c.fields)-1 }

// Encode returns prefix followed by the encoding of key.
func (c Codec[T]) Encode(prefix string, key T) ([]byte, error) {
	if s, ok := any(key).(string); ok && c.Shape.open {
		return append(append(make([]byte, 0, len(prefix)+len(s)), prefix...), s...), nil
	}
	return c.Append(append(make([]byte, 0, len(prefix)+32*len(c.Shape.fields)), prefix...), key)
}

// Append appends the encoding of key. The most common types need neither reflection nor an allocation.
func (c Codec[T]) Append(out []byte, key T) ([]byte, error) {
	terminated := !c.Shape.open
	switch scalar := any(key).(type) {
	case string:
		out = appendString(out, scalar, terminated)
	case int64:
		out = appendSigned(out, scalar)
	case int:
		out = appendSigned(out, int64(scalar))
	default:
		escaping := key // The copy keeps the others off the heap.
		return c.Shape.AppendTo(out, &escaping)
	}
	if terminated {
		out = append(out, terminator)
	}
	return out, nil
}

// HasEncoding reports whether key has this encoding.
func (c Codec[T]) HasEncoding(key T, data []byte) bool {
	encoded, err := c.Append(make([]byte, 0, UsualBytes), key)
	return err == nil && bytes.Equal(encoded, data)
}

// UsualBytes is the size of the buffers on the stack into which keys are encoded.
const UsualBytes = 128

// AppendTo appends the encoding of the value that key points to.
func (c *Shape) AppendTo(out []byte, key any) ([]byte, error) {
	v := reflect.ValueOf(key).Elem()
	for i, f := range c.fields {
		var err error
		if out, err = appendField(out, f.class, f.in(v), c.Terminated(i)); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// EncodeLeading returns prefix followed by the encoding of a key's first fields, and their number.
// A value need only be of its field's class, so that untyped constants work.
func (c *Shape) EncodeLeading(prefix string, values []any) (out []byte, count int, err error) {
	out = []byte(prefix)
	for _, value := range values {
		if value == nil {
			return nil, 0, fmt.Errorf("expected a value for field %d, found nil", count+1)
		}
		v := reflect.ValueOf(value)
		if len(c.fields) > 1 && v.Type() == c.Type { // Its zero fields would have to match, too.
			return nil, 0, fmt.Errorf("expected the leading fields as separate arguments, found a whole %v", v.Type())
		}
		fields, err := fieldsOf(v.Type(), nil)
		if err != nil {
			return nil, 0, err
		}
		for _, f := range fields {
			if count == len(c.fields) {
				return nil, 0, fmt.Errorf("expected at most %d fields, found more", count)
			}
			want, scalar := c.fields[count], f.in(v)
			switch {
			case want.class == Float && (f.class == Float || f.class == Int):
				// The constant 0.1 arrives as a float64, and has to match the float32 that the field holds.
				scalar = scalar.Convert(want.typeIn(c.Type))
			case f.class != want.class:
				return nil, 0, fmt.Errorf("expected %s for field %d, found %v", want.class, count+1, scalar.Type())
			}
			if out, err = appendField(out, want.class, scalar, c.Terminated(count)); err != nil {
				return nil, 0, err
			}
			count++
		}
	}
	return out, count, nil
}

// Split separates an index value from the row key that follows it in an entry.
func (c *Shape) Split(entry []byte) (value, rowKey []byte) {
	return Split(entry, len(c.fields))
}

// decode is the inverse of Encode. It accepts only what Encode produces.
func (c Codec[T]) decode(data []byte) (T, error) {
	var key, zero T
	if s, ok := any(&key).(*string); ok && c.Shape.open {
		*s = string(data)
		return key, nil
	}
	if c.Shape.open && setNatural(reflect.ValueOf(&key).Elem(), data) {
		return key, nil
	}
	var escaping T // A second variable keeps the first off the heap.
	if err := c.Shape.DecodeInto(&escaping, data); err != nil {
		return zero, err
	}
	return escaping, nil
}

// parseNatural decodes the usual row key, an integer from 0 to 10^19-1. It reports false for any other key.
func parseNatural(data []byte) (n uint64, ok bool) {
	if len(data) != intWidth || data[0] != '0' {
		return 0, false
	}
	for len(data) > 4 && string(data[:4]) == "0000" {
		data = data[4:]
	}
	for _, c := range data {
		if c < '0' || c > '9' {
			return 0, false
		}
		n = n*10 + uint64(c-'0')
	}
	return n, true
}

// setNatural is parseNatural into v. It also reports false for a type that can't hold the key.
func setNatural(v reflect.Value, data []byte) bool {
	n, ok := parseNatural(data)
	switch {
	case !ok:
		return false
	case v.CanInt() && int64(n) >= 0 && !v.OverflowInt(int64(n)):
		v.SetInt(int64(n))
	case v.CanUint() && !v.OverflowUint(n):
		v.SetUint(n)
	default:
		return false
	}
	return true
}

// encodesAs reports whether the value that key points to has this encoding.
func (c *Shape) encodesAs(key any, data []byte) bool {
	encoded, err := c.AppendTo(make([]byte, 0, UsualBytes), key)
	return err == nil && bytes.Equal(encoded, data)
}

// DecodeInto decodes data into the value that key points to.
func (c *Shape) DecodeInto(key any, data []byte) error {
	rest := data
	for i, f := range c.fields {
		text := rest
		if c.Terminated(i) {
			text, rest = Cut(rest)
		}
		setField(f.in(reflect.ValueOf(key).Elem()), f.class, text, c.Terminated(i))
	}
	if !c.encodesAs(key, data) {
		return errors.New("the key is not of type " + c.Type.String())
	}
	return nil
}

// Parse is decode for code without type parameters.
func (c Codec[T]) Parse(data []byte) (any, error) { return c.decode(data) }

// ParseInto is Parse for a pointer to a T. It reuses its first argument if that is one.
func (c Codec[T]) ParseInto(pointer any, data []byte) (_ any, err error) {
	key, ok := pointer.(*T)
	if !ok {
		key = new(T)
	}
	if number, ok := any(key).(*int64); ok && c.Shape.open { // This saves each row reflection.
		if n, ok := parseNatural(data); ok && int64(n) >= 0 {
			*number = int64(n)
			return key, nil
		}
	}
	*key, err = c.decode(data)
	return key, err
}

// Names returns the names of a key's fields. That of a nested field is its path only if another has the same name, so
// that renaming the outer field hides no change of order.
func (c *Shape) Names() []string {
	names := make([]string, len(c.fields))
	count := map[string]int{}
	for i, f := range c.fields {
		names[i] = c.Type.FieldByIndex(f.path).Name
		count[names[i]]++
	}
	for i, f := range c.fields {
		if count[names[i]] == 1 {
			continue
		}
		for depth := len(f.path) - 1; depth > 0; depth-- {
			names[i] = c.Type.FieldByIndex(f.path[:depth]).Name + "." + names[i]
		}
	}
	return names
}

// Printable formats a key or an index value. All but numbers are quoted, as they may hold any text.
func Printable(v any) string {
	_, prints := v.(fmt.Stringer)
	switch r := reflect.ValueOf(v); {
	case r.CanInt(), r.CanUint():
		return fmt.Sprintf("%d", v)
	case r.CanFloat():
		return fmt.Sprintf("%g", v)
	case r.Kind() == reflect.Array && r.Type().Elem().Kind() == reflect.Uint8 && !prints:
		v = fmt.Sprintf("%x", v) // as the command line takes it
	case r.Kind() == reflect.Slice && r.Type().Elem().Kind() == reflect.Uint8 && !prints:
		v = string(r.Bytes())
	}
	return fmt.Sprintf("%.200q", fmt.Sprint(v))
}
