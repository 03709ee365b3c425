package tablekey

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/text"
)

// Type is the type of a row key or an index value.
type Type struct {
	Classes []Class
	// Open is set for row keys. Nothing follows their last field, so it is neither escaped nor terminated.
	Open bool
}

// ParseType parses a list of classes, as the catalog records it.
func ParseType(list string, open bool) (Type, error) {
	t := Type{Open: open}
	for name := range strings.SplitSeq(list, ",") {
		if !slices.Contains([]Class{String, Array, Int, Bool, Time, Float}, Class(name)) {
			return Type{}, fmt.Errorf("expected string, array, int, bool, time or float, found %.40q", name)
		}
		t.Classes = append(t.Classes, Class(name))
	}
	return t, nil
}

// String is the inverse of ParseType.
func (t Type) String() string {
	names := make([]string, len(t.Classes))
	for i, c := range t.Classes {
		names[i] = string(c)
	}
	return strings.Join(names, ",")
}

// Terminated reports whether a terminator follows field i.
func (t Type) Terminated(i int) bool { return !t.Open || i < len(t.Classes)-1 }

// Encode returns prefix followed by the encoding of the leading fields. Each word is one field: a decimal
// number, true or false, an RFC 3339 time or a date, an array in hexadecimal or base64, or a string. A word that
// starts with a double quote is a quoted Go string.
func (t Type) Encode(prefix string, words []string) ([]byte, error) {
	if len(words) > len(t.Classes) {
		return nil, fmt.Errorf("expected at most the fields (%v), found %d values", t, len(words))
	}
	out := []byte(prefix)
	for i, word := range words {
		value, err := parse(t.Classes[i], word)
		if err == nil {
			out, err = appendField(out, t.Classes[i], reflect.ValueOf(value), t.Terminated(i))
		}
		if err != nil {
			return nil, fmt.Errorf("field %d of (%v): %w", i+1, t, err)
		}
	}
	return out, nil
}

func parse(c Class, word string) (value any, err error) {
	if strings.HasPrefix(word, `"`) {
		unquoted, err := strconv.Unquote(word)
		if err != nil {
			return nil, fmt.Errorf("expected a quoted Go string, found %.40q", word)
		}
		word = unquoted
	}
	var expected string
	switch c {
	case String:
		return word, nil
	case Array:
		expected = "hexadecimal bytes or base64"
		value, err = hex.DecodeString(strings.ReplaceAll(word, "-", "")) // A UUID has dashes.
		if err != nil {
			// A row's JSON has its arrays in base64. A word that is valid in both forms is hexadecimal.
			value, err = base64.StdEncoding.Strict().DecodeString(word)
		}
	case Int:
		expected = "an integer"
		if value, err = strconv.ParseInt(word, 10, 64); err != nil {
			value, err = strconv.ParseUint(word, 10, 64)
		}
	case Float:
		expected = "a number"
		value, err = strconv.ParseFloat(word, 64)
	case Bool:
		expected = "true or false"
		value, err = strconv.ParseBool(word)
	case Time:
		expected = "a time such as 2026-01-02T03:04:05Z, or a date"
		if value, err = time.Parse(time.RFC3339Nano, word); err != nil {
			value, err = time.Parse(time.DateOnly, word)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("expected %s, found %.40q", expected, word)
	}
	return value, nil
}

// Decode returns the fields of a whole key or index value. Each is a string, a []byte (for an array), an
// int64 (if negative), a uint64, a float64, a bool or a time.Time. It accepts only what Encode produces.
func (t Type) Decode(data []byte) ([]any, error) {
	fields := make([]any, len(t.Classes))
	var again []byte
	rest := data
	for i, c := range t.Classes {
		encoded := rest
		if t.Terminated(i) {
			encoded, rest = Cut(rest)
		}
		v := newValue(c, encoded)
		setField(v, c, encoded, t.Terminated(i))
		fields[i] = v.Interface()
		var err error
		if again, err = appendField(again, c, v, t.Terminated(i)); err != nil {
			return nil, fmt.Errorf("not of type (%v)", t)
		}
	}
	if !bytes.Equal(again, data) {
		return nil, fmt.Errorf("not of type (%v)", t)
	}
	return fields, nil
}

// newValue returns a variable that can hold an encoded field.
func newValue(c Class, encoded []byte) reflect.Value {
	var pointer any
	switch {
	case c == Array:
		array := make([]byte, len(encoded)/2)
		pointer = &array
	case c == Int && bytes.HasPrefix(encoded, []byte("-")):
		pointer = new(int64)
	case c == Int:
		pointer = new(uint64)
	case c == Float:
		pointer = new(float64)
	case c == Bool:
		pointer = new(bool)
	case c == Time:
		pointer = new(time.Time)
	default:
		pointer = new(string)
	}
	return reflect.ValueOf(pointer).Elem()
}

// Format returns a field from Decode as a word for Encode. The word is printable and not empty.
func Format(field any) string {
	switch v := field.(type) {
	case string:
		return text.OnLine([]byte(v))
	case []byte:
		return text.OnLine(hex.AppendEncode(nil, v))
	case time.Time:
		return v.Format(time.RFC3339Nano)
	}
	return fmt.Sprint(field)
}

// Suggest returns the type that a row key appears to have, or "" if it has no field but strings. Any key
// could also be one string, so the result is only a hint for the user.
func Suggest(key []byte) string {
	t := Type{Open: true}
	for field := range bytes.SplitSeq(key, []byte{terminator}) {
		class := String
		for _, c := range []Class{Int, Time, Bool} {
			if _, err := (Type{Classes: []Class{c}, Open: true}).Decode(field); err == nil {
				class = c
			}
		}
		t.Classes = append(t.Classes, class)
	}
	if !slices.ContainsFunc(t.Classes, func(c Class) bool { return c != String }) {
		return ""
	}
	return t.String()
}
