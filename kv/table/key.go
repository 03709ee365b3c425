package table

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
)

// The encoding of keys preserves their order and is printable. See "Tables" in docs/internals/format/keys.md.
const (
	// terminator ends a field. It sorts before every byte that a terminated field can contain.
	terminator = ' '
	// escape and b+escapeOffset replace each byte b <= escape in a terminated string.
	escape       = '!'
	escapeOffset = 0x40
	// An integer has intWidth characters. A negative one is "-" and the digits of negativeBase+n.
	intWidth     = 20
	negativeBase = 10_000_000_000_000_000_000
	timeLayout   = "2006-01-02T15:04:05.000000000Z"
)

// class is a set of Go types with the same encoding. Its name is stored in the catalog.
type class string

const (
	classString class = "string"
	classArray  class = "array"
	classInt    class = "int"
	classBool   class = "bool"
	classTime   class = "time"
	classFloat  class = "float"
)

var timeType = reflect.TypeFor[time.Time]()

// field is a scalar in a key. path leads to it through nested structs.
type field struct {
	class class
	path  []int
}

// fieldsOf returns the scalars of a key type in order.
func fieldsOf(t reflect.Type, path []int) ([]field, error) {
	one := func(c class) ([]field, error) { return []field{{c, path}}, nil }
	switch kind := t.Kind(); {
	case kind == reflect.String, kind == reflect.Slice && t.Elem().Kind() == reflect.Uint8:
		return one(classString)
	case kind == reflect.Array && t.Elem().Kind() == reflect.Uint8:
		return one(classArray)
	case kind >= reflect.Int && kind <= reflect.Uintptr:
		return one(classInt)
	case kind == reflect.Bool:
		return one(classBool)
	case kind == reflect.Float32, kind == reflect.Float64:
		return one(classFloat)
	case kind != reflect.Struct || t.NumField() == 0:
		return nil, fmt.Errorf("expected a string, bytes, an integer, a bool, a time or a struct of them, "+
			"or in an index a float, found %v", t)
	case t.ConvertibleTo(timeType):
		return one(classTime)
	}
	var all []field
	for i := range t.NumField() {
		if !t.Field(i).IsExported() {
			return nil, fmt.Errorf("expected only exported fields, found %s in %v", t.Field(i).Name, t)
		}
		fields, err := fieldsOf(t.Field(i).Type, append(slices.Clip(path), i))
		if err != nil {
			return nil, err
		}
		all = append(all, fields...)
	}
	return all, nil
}

// classesOf returns the classes of a key's fields, as the catalog records them.
func classesOf(fields []field) string {
	classes := make([]string, len(fields))
	for i, f := range fields {
		classes[i] = string(f.class)
	}
	return strings.Join(classes, ",")
}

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

// keyCodec encodes row keys or index values of type T.
type keyCodec[T any] struct {
	fields []field
	// open is set for row keys. Nothing follows their last field, so it is neither escaped nor
	// terminated.
	open bool
}

func newKeyCodec[T any](open bool) (keyCodec[T], error) {
	fields, err := fieldsOf(reflect.TypeFor[T](), nil)
	for _, f := range fields {
		// Floats that print alike may differ, so a row would be hard to find again by its key.
		if open && f.class == classFloat {
			err = fmt.Errorf("expected a float only in an index, found %v in the key", f.typeIn(reflect.TypeFor[T]()))
		}
	}
	return keyCodec[T]{fields, open}, err
}

func (c keyCodec[T]) terminated(i int) bool { return !c.open || i < len(c.fields)-1 }

// encode returns prefix followed by the encoding of key.
func (c keyCodec[T]) encode(prefix string, key T) ([]byte, error) {
	if s, ok := any(key).(string); ok && c.open {
		return append(append(make([]byte, 0, len(prefix)+len(s)), prefix...), s...), nil
	}
	out := append(make([]byte, 0, len(prefix)+32*len(c.fields)), prefix...)
	v := reflect.ValueOf(key)
	for i, f := range c.fields {
		var err error
		if out, err = appendField(out, f.class, f.in(v), c.terminated(i)); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// encodeLeading returns prefix followed by the encoding of a key's first fields, and their number.
// A value need only be of its field's class, so that untyped constants work.
func (c keyCodec[T]) encodeLeading(prefix string, values []any) (out []byte, count int, err error) {
	out = []byte(prefix)
	for _, value := range values {
		if value == nil {
			return nil, 0, fmt.Errorf("expected a value for field %d, found nil", count+1)
		}
		v := reflect.ValueOf(value)
		if len(c.fields) > 1 && v.Type() == reflect.TypeFor[T]() { // Its zero fields would have to match, too.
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
			case want.class == classFloat && (f.class == classFloat || f.class == classInt):
				// The constant 0.1 arrives as a float64, and has to match the float32 that the field holds.
				scalar = scalar.Convert(want.typeIn(reflect.TypeFor[T]()))
			case f.class != want.class:
				return nil, 0, fmt.Errorf("expected %s for field %d, found %v", want.class, count+1, scalar.Type())
			}
			if out, err = appendField(out, want.class, scalar, c.terminated(count)); err != nil {
				return nil, 0, err
			}
			count++
		}
	}
	return out, count, nil
}

func appendField(out []byte, c class, v reflect.Value, terminated bool) ([]byte, error) {
	switch c {
	case classString:
		if v.Kind() == reflect.String {
			out = appendString(out, v.String(), terminated)
		} else {
			out = appendString(out, v.Bytes(), terminated)
		}
	case classArray:
		for i := range v.Len() {
			out = hex.AppendEncode(out, []byte{byte(v.Index(i).Uint())})
		}
	case classInt:
		out = appendInt(out, v)
	case classBool:
		out = strconv.AppendBool(out, v.Bool())
	case classTime:
		t := v.Convert(timeType).Interface().(time.Time).UTC()
		if t.Year() < 0 || t.Year() > 9999 {
			return nil, fmt.Errorf("expected a time in the years 0 to 9999, found %v", t)
		}
		out = t.AppendFormat(out, timeLayout)
	case classFloat:
		if math.IsNaN(v.Float()) {
			return nil, errors.New("expected a number, found NaN, which has no place in an order")
		}
		out = appendFloat(out, v.Float())
	}
	if terminated {
		out = append(out, terminator)
	}
	return out, nil
}

func appendString[S string | []byte](out []byte, s S, escaped bool) []byte {
	if !escaped {
		return append(out, s...)
	}
	for i := range len(s) {
		if s[i] <= escape {
			out = append(out, escape, s[i]+escapeOffset)
		} else {
			out = append(out, s[i])
		}
	}
	return out
}

func appendInt(out []byte, v reflect.Value) []byte {
	var n uint64
	negative := v.CanInt() && v.Int() < 0
	switch {
	case negative:
		n = negativeBase + uint64(v.Int())
	case v.CanInt():
		n = uint64(v.Int())
	default:
		n = v.Uint()
	}
	var digits [intWidth]byte
	for i := intWidth - 1; i >= 0; i-- {
		digits[i], n = '0'+byte(n%10), n/10
	}
	if negative {
		digits[0] = '-'
	}
	return append(out, digits[:]...)
}

// signBit is that of a float64.
const signBit = 1 << 63

// appendFloat appends 16 hexadecimal digits that sort as the numbers do. Both zeros have the same digits.
func appendFloat(out []byte, f float64) []byte {
	bits := math.Float64bits(f) | signBit
	if f < 0 {
		bits = ^bits
	}
	return hex.AppendEncode(out, binary.BigEndian.AppendUint64(nil, bits))
}

// split separates an index value from the row key that follows it in an entry.
func (c keyCodec[T]) split(entry []byte) (value, rowKey []byte) {
	rowKey = entry
	for range c.fields {
		_, rowKey, _ = bytes.Cut(rowKey, []byte{terminator})
	}
	return entry[:len(entry)-len(rowKey)], rowKey
}

// decode is the inverse of encode. It accepts only what encode produces.
func (c keyCodec[T]) decode(data []byte) (T, error) {
	var key, zero T
	if s, ok := any(&key).(*string); ok && c.open {
		*s = string(data)
		return key, nil
	}
	rest := data
	for i, f := range c.fields {
		text := rest
		if c.terminated(i) {
			text, rest, _ = bytes.Cut(rest, []byte{terminator})
		}
		setField(f.in(reflect.ValueOf(&key).Elem()), f.class, text, c.terminated(i))
	}
	if again, err := c.encode("", key); err != nil || !bytes.Equal(again, data) {
		return zero, errors.New("the key is not of type " + reflect.TypeFor[T]().String())
	}
	return key, nil
}

// setField parses a field. Invalid text and overflows leave a value with a different encoding,
// which is how decode detects them.
func setField(v reflect.Value, c class, text []byte, escaped bool) {
	switch c {
	case classString:
		plain := make([]byte, 0, len(text))
		for i := 0; i < len(text); i++ {
			b := text[i]
			if escaped && b == escape && i+1 < len(text) {
				i++
				b = text[i] - escapeOffset
			}
			plain = append(plain, b)
		}
		if v.Kind() == reflect.String {
			v.SetString(string(plain))
		} else {
			v.SetBytes(plain)
		}
	case classArray:
		plain, _ := hex.AppendDecode(nil, text)
		copy(v.Bytes(), plain)
	case classInt:
		digits, negative := bytes.CutPrefix(text, []byte("-"))
		n, _ := strconv.ParseUint(string(digits), 10, 64)
		if negative {
			n -= negativeBase
		}
		if v.CanInt() {
			v.SetInt(int64(n))
		} else {
			v.SetUint(n)
		}
	case classFloat:
		bits, _ := strconv.ParseUint(string(text), 16, 64)
		if bits&signBit == 0 {
			v.SetFloat(math.Float64frombits(^bits))
		} else {
			v.SetFloat(math.Float64frombits(bits &^ signBit))
		}
	case classBool:
		v.SetBool(string(text) == "true")
	case classTime:
		t, _ := time.Parse(timeLayout, string(text))
		v.Set(reflect.ValueOf(t).Convert(v.Type()))
	}
}
