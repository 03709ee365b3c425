package rowcodec

import (
	"bytes"
	"encoding"
	"encoding/json"
	"errors"
	"reflect"
	"strings"
	"unicode/utf8"
)

// replacement is what encoding/json writes for invalid UTF-8, without an error.
const replacement = string(utf8.RuneError)

var errInvalidUTF8 = errors.New("JSON can't store a string that is not valid UTF-8; use []byte")

// mayHaveReplacement reports whether data may have the replacement character, in any spelling that JSON allows.
func mayHaveReplacement(data []byte) bool {
	return bytes.Contains(data, []byte(replacement)) ||
		bytes.Contains(data, []byte(`\uf`)) ||
		bytes.Contains(data, []byte(`\uF`))
}

// escapesReplacement reports whether encoding/json writes an invalid byte differently from the replacement character.
// Go 1.26 does, and Go 1.27 doesn't.
func escapesReplacement() bool {
	data, _ := json.Marshal("\xff") // A string can always be encoded.
	return !bytes.Contains(data, []byte(replacement))
}

// replacesText reports whether encoding/json has replaced invalid UTF-8 in written, which is encoded as data, in a way
// that comparing the encodings can't show. A method that replaces it itself only normalizes the value.
func replacesText(p *plan, data []byte, written, read reflect.Value) bool {
	if !mayHaveReplacement(data) || escapesReplacement() {
		return false
	}
	mayBeJSON := bytes.ContainsRune(data, '"')
	if p.format.marshaler(p.typ) == marshalText {
		text, err := textOf(written)
		if p.format == jsonFormat && !utf8.Valid(text) {
			return true
		}
		mayBeJSON = err == nil && json.Valid(text)
	}
	if !mayBeJSON {
		return false
	}
	var before, after textCount
	before.add(written, read, visited{})
	after.add(read, written, visited{})
	// Either alone is harmless: methods may drop a binary cache, or keep a second copy of a valid text.
	return after.invalid < before.invalid && after.replacements > before.replacements
}

func textOf(v reflect.Value) (_ []byte, err error) {
	defer catchPanic(&err)
	return v.Addr().Interface().(encoding.TextMarshaler).MarshalText()
}

// textCount counts the strings and byte slices that are not valid UTF-8, and the replacement characters in all of them.
type textCount struct{ invalid, replacements int }

// add counts the texts in v. other is the same place in the value that v is compared with, or invalid if it has none.
func (c *textCount) add(v, other reflect.Value, seen visited) {
	paired := other.IsValid() && other.Type() == v.Type()
	var part reflect.Value
	switch kind := v.Kind(); {
	case kind == reflect.String:
		c.addText(v.String())
	case paired && mayBeShared(v, other):
	case nilable(v.Type()) && (v.IsNil() || !seen.enter(v, v)):
	case kind == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8:
		c.addText(string(v.Bytes()))
	case kind == reflect.Pointer, kind == reflect.Interface:
		if paired {
			part = other.Elem()
		}
		c.add(v.Elem(), part, seen)
	case kind == reflect.Slice, kind == reflect.Array:
		for i := range v.Len() {
			part = reflect.Value{}
			if paired && i < other.Len() {
				part = other.Index(i)
			}
			c.add(v.Index(i), part, seen)
		}
	case kind == reflect.Map:
		for key, elem := range v.Seq2() {
			if paired {
				part = other.MapIndex(key)
			}
			if !part.IsValid() {
				c.add(key, reflect.Zero(key.Type()), seen)
			}
			c.add(elem, part, seen)
		}
	case kind == reflect.Struct:
		v = copyOf(v)
		for sf, value := range v.Fields() {
			switch {
			case paired:
				part = settable(copyOf(other).FieldByIndex(sf.Index))
			case jsonFormat.isPublic(sf) && !jsonFormat.excludes(sf):
				part = reflect.Value{}
			default:
				part = reflect.Zero(sf.Type) // Nothing shows that it is stored, so no reference in it is followed.
			}
			c.add(settable(value), part, seen)
		}
	}
}

// mayBeShared reports whether v is a reference that was not stored, because other is empty or is the same one.
// Other goroutines may be changing what it leads to.
func mayBeShared(v, other reflect.Value) bool {
	switch v.Kind() {
	case reflect.Interface:
		return other.IsNil()
	case reflect.Pointer:
		return other.IsNil() || v.UnsafePointer() == other.UnsafePointer()
	case reflect.Map, reflect.Slice:
		return v.IsNil() || v.UnsafePointer() == other.UnsafePointer() || other.Len() == 0
	}
	return false
}

func (c *textCount) addText(text string) {
	if !utf8.ValidString(text) {
		c.invalid++
	}
	c.replacements += strings.Count(text, replacement)
}
