package tablekey

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"reflect"
	"strconv"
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

// Class is a set of Go types with the same encoding. Its name is stored in the catalog.
type Class string

// The classes.
const (
	String Class = "string"
	Array  Class = "array"
	Int    Class = "int"
	Bool   Class = "bool"
	Time   Class = "time"
	Float  Class = "float"
)

var timeType = reflect.TypeFor[time.Time]()

// appendField appends the encoding of v, whose type is of class c.
func appendField(out []byte, c Class, v reflect.Value, terminated bool) ([]byte, error) {
	switch c {
	case String:
		if v.Kind() == reflect.String {
			out = appendString(out, v.String(), terminated)
		} else {
			out = appendString(out, v.Bytes(), terminated)
		}
	case Array:
		for i := range v.Len() {
			out = hex.AppendEncode(out, []byte{byte(v.Index(i).Uint())})
		}
	case Int:
		out = appendInt(out, v)
	case Bool:
		out = strconv.AppendBool(out, v.Bool())
	case Time:
		t := v.Convert(timeType).Interface().(time.Time).UTC()
		if t.Year() < 0 || t.Year() > 9999 {
			return nil, fmt.Errorf("expected a time in the years 0 to 9999, found %v", t)
		}
		out = t.AppendFormat(out, timeLayout)
	case Float:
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
	start := 0
	for i := range len(s) {
		if s[i] <= escape {
			out = append(append(out, s[start:i]...), escape, s[i]+escapeOffset)
			start = i + 1
		}
	}
	return append(out, s[start:]...)
}

func appendInt(out []byte, v reflect.Value) []byte {
	if v.CanInt() {
		return appendSigned(out, v.Int())
	}
	return appendDigits(out, v.Uint(), false)
}

func appendSigned(out []byte, n int64) []byte {
	if n < 0 {
		return appendDigits(out, negativeBase+uint64(n), true)
	}
	return appendDigits(out, uint64(n), false)
}

func appendDigits(out []byte, n uint64, negative bool) []byte {
	digits := [intWidth]byte([]byte("00000000000000000000"))
	for i := intWidth - 1; n > 0; i-- {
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

// setField parses a field into v. Invalid text and overflows leave a value with a different encoding,
// which is how callers detect them.
func setField(v reflect.Value, c Class, text []byte, escaped bool) {
	switch c {
	case String:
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
	case Array:
		plain, _ := hex.AppendDecode(nil, text)
		copy(v.Bytes(), plain)
	case Int:
		digits, negative := bytes.CutPrefix(text, []byte("-"))
		var n uint64
		for _, digit := range digits {
			n = n*10 + uint64(digit-'0')
		}
		if negative {
			n -= negativeBase
		}
		if v.CanInt() {
			v.SetInt(int64(n))
		} else {
			v.SetUint(n)
		}
	case Float:
		bits, _ := strconv.ParseUint(string(text), 16, 64)
		if bits&signBit == 0 {
			v.SetFloat(math.Float64frombits(^bits))
		} else {
			v.SetFloat(math.Float64frombits(bits &^ signBit))
		}
	case Bool:
		v.SetBool(string(text) == "true")
	case Time:
		t, _ := time.Parse(timeLayout, string(text))
		v.Set(reflect.ValueOf(t).Convert(v.Type()))
	}
}

// Cut returns the terminated field at the start of data, without its terminator, and what follows it.
func Cut(data []byte) (field, rest []byte) {
	field, rest, _ = bytes.Cut(data, []byte{terminator})
	return field, rest
}

// fieldBytes returns the length of the first field in data, with its terminator if it has one.
func fieldBytes(data []byte) int {
	if i := bytes.IndexByte(data, terminator); i >= 0 {
		return i + 1
	}
	return len(data)
}

// Split separates an index value of so many fields from the row key that follows it in an entry.
func Split(entry []byte, fields int) (value, rowKey []byte) {
	rowKey = entry
	for range fields {
		rowKey = rowKey[fieldBytes(rowKey):]
	}
	return entry[:len(entry)-len(rowKey)], rowKey
}
