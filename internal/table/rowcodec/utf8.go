package rowcodec

import (
	"bytes"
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

// replacesText reports whether invalid UTF-8 in written, which is encoded as data, has been replaced in read.
// Comparing their encodings can't tell, because an invalid byte and its replacement may be written alike.
func replacesText(data []byte, written, read reflect.Value) bool {
	if !mayHaveReplacement(data) {
		return false
	}
	var before, after textCount
	before.add(copyOf(written), visited{})
	after.add(copyOf(read), visited{})
	// Either alone is harmless: methods may drop a binary cache, or keep a second copy of a valid text.
	return after.invalid < before.invalid && after.replacements > before.replacements
}

// textCount counts the strings and byte slices that are not valid UTF-8, and the replacement characters in all of them.
type textCount struct{ invalid, replacements int }

// add counts the texts in v, which is addressable, including those in private fields.
func (c *textCount) add(v reflect.Value, seen visited) {
	switch kind := v.Kind(); {
	case kind == reflect.String:
		c.addText(v.String())
	case nilable(v.Type()) && (v.IsNil() || !seen.enter(v, v)):
	case kind == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8:
		c.addText(string(v.Bytes()))
	case kind == reflect.Pointer, kind == reflect.Interface:
		c.add(copyOf(v.Elem()), seen)
	case kind == reflect.Slice, kind == reflect.Array:
		for i := range v.Len() {
			c.add(v.Index(i), seen)
		}
	case kind == reflect.Map:
		for key, elem := range v.Seq2() {
			c.add(copyOf(key), seen)
			c.add(copyOf(elem), seen)
		}
	case kind == reflect.Struct:
		for i := range v.NumField() {
			c.add(settable(v.Field(i)), seen)
		}
	}
}

func (c *textCount) addText(text string) {
	if !utf8.ValidString(text) {
		c.invalid++
	}
	c.replacements += strings.Count(text, replacement)
}
