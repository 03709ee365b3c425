package values

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/table/rowcodec"
)

type codec interface {
	Marshal(pointer any) ([]byte, error)
	Unmarshal(data []byte, pointer any) error
}

// perType adapts a constructor of any version of package rowcodec.
type perType[C interface {
	Marshal(any) ([]byte, error)
	Unmarshal([]byte, any) (bool, error)
}] func(reflect.Type) C

func (c perType[C]) Marshal(pointer any) ([]byte, error) {
	return c(reflect.TypeOf(pointer).Elem()).Marshal(pointer)
}

func (c perType[C]) Unmarshal(data []byte, pointer any) error {
	_, err := c(reflect.TypeOf(pointer).Elem()).Unmarshal(data, pointer)
	return err
}

var current = map[string]codec{
	"msgpack": perType[*rowcodec.Codec](rowcodec.Msgpack),
	"json":    perType[*rowcodec.Codec](rowcodec.JSON),
}

// row is a struct whose only field holds a sample.
type row struct {
	pointer reflect.Value
	// holds reports whether the field of a decoded row equals the sample.
	holds func(field reflect.Value) bool
}

// rowsOf puts v in a field, behind a pointer, in a slice and in a map.
func rowsOf(v reflect.Value, equal func(a, b any) bool, tag reflect.StructTag) (rows []row) {
	same := func(read reflect.Value) bool { return read.IsValid() && equal(v.Interface(), read.Interface()) }
	add := func(field reflect.Value, holds func(reflect.Value) bool) {
		pointer := reflect.New(reflect.StructOf([]reflect.StructField{{Name: "V", Type: field.Type(), Tag: tag}}))
		pointer.Elem().Field(0).Set(field)
		rows = append(rows, row{pointer, holds})
	}
	add(v, same)
	add(v.Addr(), func(read reflect.Value) bool { return same(read.Elem()) })
	list := reflect.Append(reflect.Zero(reflect.SliceOf(v.Type())), v)
	add(list, func(read reflect.Value) bool { return read.Len() == 1 && same(read.Index(0)) })
	key := reflect.ValueOf("key")
	pairs := reflect.MakeMap(reflect.MapOf(key.Type(), v.Type()))
	pairs.SetMapIndex(key, v)
	add(pairs, func(read reflect.Value) bool { return same(read.MapIndex(key)) })
	return rows
}

// read fails unless c decodes data to a row that equals r.
func (r row) read(c codec, data []byte) error {
	read := reflect.New(r.pointer.Type().Elem())
	if err := c.Unmarshal(data, read.Interface()); err != nil {
		return err
	}
	if !r.holds(read.Elem().Field(0)) {
		return fmt.Errorf("got %v", read.Elem())
	}
	return nil
}

// check reports whether the current codec accepts the row, and how many releases stored it correctly.
func (r row) check(format string) (accepted bool, stored int, _ error) {
	var problems []error
	note := func(what string, err error) {
		if err != nil {
			problems = append(problems, fmt.Errorf("%s: %w", what, err))
		}
	}
	data, refusal := current[format].Marshal(r.pointer.Interface())
	switch {
	case refusal == nil:
		note("reading it back", r.read(current[format], data))
		note("reading it with "+reader, r.read(releases[reader][format], data))
	case r.pointer.Elem().IsZero():
		note("a zero value is refused", refusal)
	case !strings.Contains(refusal.Error(), "Codec"):
		note("the refusal does not mention Codec", refusal)
	}
	for name, release := range releases {
		old, err := release[format].Marshal(r.pointer.Interface())
		if err == nil && r.read(release[format], old) == nil {
			stored++
			note(name+" stored it", refusal)
			note("reading the row of "+name, r.read(current[format], old))
		}
	}
	return refusal == nil, stored, errors.Join(problems...)
}

func TestValuesAgreeWithTheReleases(t *testing.T) {
	if releases == nil {
		rerunWithReleases(t)
		return
	}
	accepted := map[bool]int{}
	for _, s := range samples {
		compared := 0
		for i, value := range s.values.Seq2() {
			for _, r := range rowsOf(value, s.equal, s.tag) {
				for format := range current {
					ok, stored, err := r.check(format)
					if err != nil {
						t.Errorf("%s, sample %v in %v: %v", format, i, r.pointer.Type(), err)
					}
					accepted[ok]++
					compared += stored
				}
			}
		}
		if compared == 0 {
			t.Errorf("no release stored any of %v, so nothing was compared", s.values.Type())
		}
	}
	t.Logf("%d types: %d rows accepted, %d refused", len(samples), accepted[true], accepted[false])
}

func TestUntaggedStringsOfTheReleasesReadAsBefore(t *testing.T) {
	if releases == nil {
		rerunWithReleases(t)
		return
	}
	for _, value := range []any{new(token("")), new(token("secret")), new(email("Ann@Example.com"))} {
		for _, r := range rowsOf(reflect.ValueOf(value).Elem(), nil, "") {
			for name, release := range releases {
				for format, writer := range release {
					data, err := writer.Marshal(r.pointer.Interface())
					if err != nil {
						continue // Release 0.5 refuses some.
					}
					before := reflect.New(r.pointer.Type().Elem()).Interface()
					now := reflect.New(r.pointer.Type().Elem()).Interface()
					require.NoError(t, releases[reader][format].Unmarshal(data, before))
					require.NoError(t, current[format].Unmarshal(data, now))
					require.Equal(t, before, now, "%s of %s", format, name)
				}
			}
		}
	}
}
