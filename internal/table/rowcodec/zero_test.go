package rowcodec

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vmihailenco/msgpack/v5"
)

var errUnset = errors.New("not set")

// checkedText has only an unmarshaling method, which refuses the empty string.
type checkedText string

func (c *checkedText) UnmarshalText(b []byte) error {
	if len(b) == 0 {
		return errUnset
	}
	*c = checkedText(b)
	return nil
}

// checkedNative is checkedText with each format's own method. It refuses null too.
type checkedNative string

func (c *checkedNative) UnmarshalJSON(b []byte) error    { return c.decode(b, json.Unmarshal) }
func (c *checkedNative) UnmarshalMsgpack(b []byte) error { return c.decode(b, msgpack.Unmarshal) }

func (c *checkedNative) decode(b []byte, unmarshal func([]byte, any) error) error {
	var text string
	if err := unmarshal(b, &text); err != nil {
		return err
	}
	return (*checkedText)(c).UnmarshalText([]byte(text))
}

// defaulted reads the empty string as another.
type defaulted string

func (d *defaulted) UnmarshalText(b []byte) error {
	*d = defaulted(cmp.Or(string(b), "free"))
	return nil
}

// parsed is a number that only its name can set.
type parsed int

func (p *parsed) UnmarshalText(b []byte) error { return (*grade)(p).UnmarshalText(b) }

// handle has only private content, and its methods fail on the zero value.
type handle struct{ name checkedText }

func (h handle) MarshalText() ([]byte, error) {
	if h.name == "" {
		return nil, errUnset
	}
	return []byte(h.name), nil
}
func (h *handle) UnmarshalText(b []byte) error { return h.name.UnmarshalText(b) }

// validated has only unmarshaling methods.
type validated struct {
	N    int
	Plan checkedText
}

type plainValidated validated

func (v *validated) UnmarshalJSON(b []byte) error { return json.Unmarshal(b, (*plainValidated)(v)) }
func (v *validated) UnmarshalMsgpack(b []byte) error {
	return msgpack.Unmarshal(b, (*plainValidated)(v))
}

func zeroInPlaces[T comparable]() []any {
	var zero T
	return []any{zero, &zero, inPlaces(zero), boxed([1]T{}), boxed([]*T{nil, &zero}), boxed(map[int]*T{1: &zero})}
}

func TestAZeroValueIsStoredWhateverItsMethods(t *testing.T) {
	for _, f := range formats {
		for _, values := range [][]any{
			zeroInPlaces[checkedText](), zeroInPlaces[checkedNative](), zeroInPlaces[defaulted](),
			zeroInPlaces[parsed](), zeroInPlaces[handle](), zeroInPlaces[grade](), zeroInPlaces[token](),
			zeroInPlaces[state](), zeroInPlaces[checkedCard](), zeroInPlaces[named](), {validated{N: 1}},
			{map[checkedText]int{"": 1, "a": 2}, map[grade]int{0: 1, 2: 2}, map[handle]int{{}: 1, {"a"}: 2}},
		} {
			for _, value := range values {
				requireReads(t, f, mustMarshal(t, f, value), value)
			}
		}
		held := []any{checkedText(""), grade(0), token(""), handle{}, new(checkedText)}
		var read []any
		require.NoError(t, unmarshal(f, mustMarshal(t, f, held), &read))
		require.Equal(t, "[ 0  map[] ]", fmt.Sprint(read))
	}
}

func TestAnIndexFunctionGetsAZeroValue(t *testing.T) {
	for _, f := range formats {
		for _, row := range []any{inPlaces(checkedText("")), boxed(defaulted("")), boxed(state(""))} {
			c := newCodec(reflect.TypeOf(row), f)
			require.Equal(t, pointerTo(row), c.ForIndexes(mustMarshal(t, f, row), pointerTo(row)))
		}
	}
}

func TestAZeroValueOutsideAPointerIsReadByEveryRelease(t *testing.T) {
	for _, f := range formats {
		for _, value := range []any{boxed(checkedText("")), boxed(checkedNative("")), boxed([]defaulted{""})} {
			read := newLike(value)
			require.NoError(t, libraryUnmarshal(f, mustMarshal(t, f, value), read))
			require.Equal(t, pointerTo(value), read)
		}
	}
}

// named has only a marshaling method.
type named int

func (n named) MarshalText() ([]byte, error) { return fmt.Append(nil, "name", int(n)), nil }

func TestAnEnumWithOneMethodIsToldTheOther(t *testing.T) {
	for _, f := range formats {
		for _, value := range []any{named(1), boxed(new(named(1))), boxed([]named{1}), map[named]int{1: 1}} {
			_, err := marshal(f, value)
			require.ErrorContains(t, err, "add the method UnmarshalText", "%s %#v", f, value)
			require.NotContains(t, err.Error(), "concrete type")
			t.Log(err)
		}
		_, err := marshal(f, boxed(lowerOut("A")))
		require.ErrorContains(t, err, "add the method UnmarshalText")
		_, err = marshal(f, boxed(parsed(1)))
		require.ErrorContains(t, err, "add the method MarshalText")
	}
}
