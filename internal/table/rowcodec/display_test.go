package rowcodec

import (
	"bytes"
	"reflect"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// requireIndexedAs checks a field beside a hidden one, under an index that depends on the whole row.
func requireIndexedAs[T any](t *testing.T, f format, written, read T) {
	t.Helper()
	row := besideToken[T]{written, "a"}
	data, err := newCodec(reflect.TypeOf(row), f).MarshalIndexed(&row, bytes.Equal)
	require.NoError(t, err)
	requireReads(t, f, data, besideToken[T]{read, "a"})
}

func TestAnIndexGetsDisplayFormsButNoMasks(t *testing.T) {
	for _, f := range formats {
		requireIndexedAs(t, f, inPlaces(shouted("due")), inPlaces(shouted("DUE")))
		requireIndexedAs(t, f, labeled("7"), "#7")
		requireIndexedAs(t, f, byValue[shouted]{"due"}, byValue[shouted]{"due"})
	}
	held := []any{shouted("due"), card("12")}
	requireIndexedAs(t, jsonFormat, held, []any{"DUE", "12"})
	requireIndexedAs(t, msgpackFormat, held, []any{[]byte("DUE"), "12"})
}

type shownID string

func (s shownID) MarshalText() ([]byte, error) {
	return []byte("id" + strings.TrimPrefix(string(s), "id")), nil
}

func TestIndexedDisplayFormsLoseNoElementOfAMap(t *testing.T) {
	requireIndexedAs(t, msgpackFormat, map[shouted]int{"a": 1}, map[shouted]int{"A": 1})
	requireIndexedAs(t, msgpackFormat, map[shouted]int{"a": 1, "A": 2}, map[shouted]int{"a": 1, "A": 2})
	row := map[shownID]int{"7": 1, "id7": 2}
	requireIndexedAs(t, jsonFormat, row, row)
	_, err := Msgpack(reflect.TypeOf(row)).MarshalIndexed(&row, bytes.Equal)
	require.Error(t, err)
}

func TestUnknownFieldsFollowAnElementToItsDisplayForm(t *testing.T) {
	type older struct{ ID shouted }
	type newer struct {
		ID  shouted
		New int
	}
	for _, f := range formats {
		stored := mustMarshal(t, f, []newer{{"a", 1}})
		requireReads(t, f, rewrite(t, f, stored, []older{{"A"}}), []newer{{"A", 1}})
	}
	f := msgpackFormat
	stored := mustMarshal(t, f, map[shouted]item2{"a": {New: 1}})
	requireReads(t, f, rewrite(t, f, stored, map[shouted]item1{"A": {}}), map[shouted]item2{"A": {New: 1}})
}
