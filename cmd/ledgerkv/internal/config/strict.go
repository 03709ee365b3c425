package config

import (
	"encoding"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/units"
	"github.com/ledgerkv/ledgerkv/internal/base/text"
)

// maxTextBytes limits the length of a string in a configuration.
const maxTextBytes = 64 << 10

// decodeStrict fills v, a pointer to a struct, from a JSON object that may have only the keys that
// v knows, each once.
func decodeStrict(in *text.Reader, v any) error {
	j := text.NewJSON(in, maxTextBytes)
	err := decode(j, reflect.ValueOf(v).Elem(), "")
	if err == nil {
		err = j.End()
	}
	var at *text.Error
	if errors.As(err, &at) && errors.Is(err, text.ErrEnd) {
		at.Err = fmt.Errorf("expected a JSON object, %w", at.Err)
	}
	return err
}

// decode fills v from the next value. place is the path of keys that leads to it.
func decode(j *text.JSON, v reflect.Value, place string) error {
	kind, err := j.Kind()
	if err != nil {
		return err
	}
	if kind == text.Null { // same as an absent key
		_, err := j.Word()
		return err
	}
	if v.Kind() == reflect.Pointer {
		v.Set(reflect.New(v.Type().Elem()))
		v = v.Elem()
	}
	if kind != kindOf(v) {
		return wrongTypeError(j, v, place, string(kind))
	}
	switch kind {
	case text.Object:
		return j.Members(func(key string) error { return decodeMember(j, v, key, place) })
	case text.List:
		return j.Elements(func() error {
			element := reflect.New(v.Type().Elem()).Elem()
			err := decode(j, element, fmt.Sprintf("%s[%d]", place, v.Len()))
			v.Set(reflect.Append(v, element))
			return err
		})
	case text.String:
		s, err := j.Text()
		if err != nil {
			return err
		}
		return setText(j, v, string(s), place)
	}
	word, err := j.Word()
	if err != nil {
		return err
	}
	return setWord(j, v, word, place)
}

// decodeMember fills the field of v, a struct, to which a key belongs. The tag "saved" is a second key of a number,
// under which --init has saved it in data directories.
func decodeMember(j *text.JSON, v reflect.Value, key, place string) error {
	var names []string
	for i := range v.NumField() {
		name, _, _ := strings.Cut(v.Type().Field(i).Tag.Get("json"), ",")
		if name == "-" {
			continue
		}
		saved, hasSaved := v.Type().Field(i).Tag.Lookup("saved")
		if key == name || (hasSaved && key == saved) {
			field, before := v.Field(i), v.Field(i).Interface()
			wasSet := !field.IsZero()
			err := decodeField(j, field, v.Type().Field(i).Tag, strings.TrimPrefix(place+"."+key, "."))
			switch {
			case err != nil, !hasSaved, !wasSet:
				return err
			case field.IsZero(): // 0 means that a key is not given.
				field.Set(reflect.ValueOf(before))
			case field.Interface() != before:
				return j.Fault("%s and %s in %s are one setting, but differ: remove %[2]s", name, saved, place)
			}
			return nil
		}
		names = append(names, name)
	}
	in := ""
	if place != "" {
		in = " in " + place
	}
	slices.Sort(names)
	if near := cli.Nearest(key, names); near != "" {
		return j.Fault("unknown key %q%s; did you mean %q?", key, in, near)
	}
	return j.Fault("unknown key %q%s; expected one of %s", key, in, strings.Join(names, ", "))
}

// decodeField fills a field of a struct as its tag says.
func decodeField(j *text.JSON, field reflect.Value, tag reflect.StructTag, place string) error {
	if tag.Get("unit") == "bytes" {
		return decodeSize(j, field, place)
	}
	return decode(j, field, place)
}

// decodeSize fills v, an integer or a pointer to one, from a number or from text such as "512MiB".
func decodeSize(j *text.JSON, v reflect.Value, place string) error {
	kind, err := j.Kind()
	if err != nil {
		return err
	}
	if kind != text.String {
		return decode(j, v, place)
	}
	written, err := j.Text()
	if err != nil {
		return err
	}
	size, err := units.Size(string(written))
	if err != nil {
		return j.Fault("%s: %w, found %q", place, err, written)
	}
	if v.Kind() == reflect.Pointer {
		v.Set(reflect.New(v.Type().Elem()))
	}
	return setWord(j, reflect.Indirect(v), strconv.FormatUint(size, 10), place)
}

// unmarshaler returns v as a TextUnmarshaler, or nil if it isn't one.
func unmarshaler(v reflect.Value) encoding.TextUnmarshaler {
	u, _ := v.Addr().Interface().(encoding.TextUnmarshaler)
	return u
}

// kindOf returns the kind of JSON value that v accepts.
func kindOf(v reflect.Value) text.Kind {
	switch {
	case unmarshaler(v) != nil, v.Kind() == reflect.String:
		return text.String
	case v.Kind() == reflect.Bool:
		return text.Bool
	case v.Kind() == reflect.Slice:
		return text.List
	case v.Kind() == reflect.Struct:
		return text.Object
	}
	return text.Number
}

func setText(j *text.JSON, v reflect.Value, s, place string) error {
	u := unmarshaler(v)
	if u == nil {
		v.SetString(s)
		return nil
	}
	err := u.UnmarshalText([]byte(s))
	if odd := text.CheckName(s); err != nil && odd != nil {
		err = odd
	}
	if err != nil {
		return j.Fault("%s: %w", place, err)
	}
	return nil
}

func setWord(j *text.JSON, v reflect.Value, word, place string) (err error) {
	switch {
	case v.Kind() == reflect.Bool:
		v.SetBool(word == "true")
		return nil
	case v.CanUint():
		var n uint64
		n, err = strconv.ParseUint(word, 10, v.Type().Bits())
		v.SetUint(n)
	case v.CanFloat():
		var x float64
		x, err = strconv.ParseFloat(word, v.Type().Bits())
		v.SetFloat(x)
	default:
		var n int64
		n, err = strconv.ParseInt(word, 10, v.Type().Bits())
		v.SetInt(n)
	}
	if errors.Is(err, strconv.ErrRange) && word[0] != '-' {
		return wrongTypeError(j, v, place, "the number "+word+", which is too large")
	}
	if err != nil {
		return wrongTypeError(j, v, place, "the number "+word)
	}
	return nil
}

// wrongTypeError returns the error for a value of the wrong type.
func wrongTypeError(j *text.JSON, v reflect.Value, place, found string) error {
	expected := string(kindOf(v))
	switch {
	case v.CanUint():
		expected = "a whole number, 0 or more"
	case v.CanInt() && expected == string(text.Number):
		expected = "a whole number"
	}
	if place != "" {
		place += ": "
	}
	return j.Fault("%sexpected %s, found %s", place, expected, found)
}
