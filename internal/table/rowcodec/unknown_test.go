package rowcodec

import (
	"encoding/json"
	"math"
	"reflect"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vmihailenco/msgpack/v5"
)

// rewrite returns the row after a program has read stored and put value.
func rewrite(t *testing.T, f format, stored []byte, value any) []byte {
	t.Helper()
	c := newCodec(reflect.TypeOf(value), f)
	unknown, err := c.Unmarshal(stored, newLike(value))
	require.NoError(t, err)
	require.True(t, unknown)
	merged, err := c.KeepUnknown(stored, mustMarshal(t, f, value))
	require.NoError(t, err)
	requireReads(t, f, merged, value)
	return merged
}

type (
	item1 struct{ ID, Count int }
	item2 struct{ ID, Count, New int }
)

func TestUnknownFieldsSurvive(t *testing.T) {
	type cleared struct{ V, New int }
	for _, c := range []struct{ stored, put, want any }{
		{item2{1, 2, 3}, item1{1, 5}, item2{1, 5, 3}},
		{boxed(&item2{1, 2, 3}), boxed(&item1{1, 5}), boxed(&item2{1, 5, 3})},
		{boxed(&item2{1, 2, 3}), box[*item1]{}, box[*item2]{}},
		{map[int]item2{1: {New: 1}, 2: {New: 2}}, map[int]item1{2: {}, 3: {}}, map[int]item2{2: {New: 2}, 3: {}}},
		{cleared{1, 2}, optional[int]{}, cleared{0, 2}},
		{boxed(cleared{0, 2}), optional[optional[int]]{}, boxed(cleared{0, 2})},
		{boxed(cleared{1, 2}), optional[optional[int]]{}, boxed(cleared{0, 2})},
		{[]item2{{1, 2, 3}}, itemList{{1, 5}}, []item2{{1, 5, 3}}},
		{item2{1, 2, 3}, Mapped{4}, item2{4, 2, 3}},
	} {
		for _, f := range formats {
			requireReads(t, f, rewrite(t, f, mustMarshal(t, f, c.stored), c.put), c.want)
		}
	}
	spaced := []byte(` { "id" : 1 , "x" : [ "\"]" , { } ] , "N\u0065w" : 3 } `)
	require.Equal(t, `{"x":["\"]",{}],"N\u0065w":3,"ID":2}`, string(rewrite(t, jsonFormat, spaced, Base{2})))
}

func TestUnknownFieldsFollowTheirElements(t *testing.T) {
	distinct := []item2{{1, 0, 10}, {2, 0, 20}, {3, 0, 30}}
	twins := []item2{{1, 0, 10}, {1, 0, 20}, {1, 1, 30}}
	for name, c := range map[string]struct{ stored, want []item2 }{
		"reordered":         {distinct, []item2{{3, 0, 30}, {1, 0, 10}, {2, 0, 20}}},
		"inserted":          {distinct, []item2{{9, 0, 0}, {1, 0, 10}, {3, 0, 30}}},
		"moved and changed": {distinct, []item2{{3, 1, 30}, {2, 1, 20}}},
		"replaced in place": {distinct, []item2{{1, 0, 10}, {8, 0, 0}, {9, 0, 0}, {3, 0, 30}}},
		"in a shrunken gap": {distinct, []item2{{9, 0, 0}, {3, 0, 30}}},
		"equal ones stay":   {twins, []item2{{1, 0, 10}, {1, 0, 20}, {1, 1, 30}, {4, 0, 0}}},
	} {
		t.Run(name, func(t *testing.T) {
			var put []item1
			for _, item := range c.want {
				put = append(put, item1{item.ID, item.Count})
			}
			for _, f := range formats {
				requireReads(t, f, rewrite(t, f, mustMarshal(t, f, c.stored), put), c.want)
			}
		})
	}
}

func TestRenamedFieldIsSharedByBothNames(t *testing.T) {
	type renamed struct {
		New map[string]int `msgpack:",alias:V"`
	}
	row := mustMarshal(t, msgpackFormat, renamed{map[string]int{"a": 1}})
	requireReads(t, msgpackFormat, row, boxed(map[string]int{"a": 1}))
	for _, value := range []map[string]int{{"b": 2}, nil, nil, {"c": 3}} {
		row = rewrite(t, msgpackFormat, row, optional[map[string]int]{value})
		requireReads(t, msgpackFormat, row, renamed{value})
	}

	type link struct {
		Next *link `msgpack:",alias:Old"`
	}
	var list *link
	for range 90 {
		list = &link{list}
	}
	requireReads(t, msgpackFormat, mustMarshal(t, msgpackFormat, list), list)
}

func TestUnknownFieldsWithInternedStrings(t *testing.T) {
	type one struct {
		A, B string `msgpack:",intern"`
	}
	type two struct {
		A, B, C, D string `msgpack:",intern"`
	}
	stored := mustMarshal(t, msgpackFormat, two{"red", "red", "blue", "red"})
	stored = rewrite(t, msgpackFormat, stored, one{"tan", "tan"})
	requireReads(t, msgpackFormat, stored, two{"tan", "tan", "blue", "red"})

	stored = mustMarshal(t, msgpackFormat, two{C: "blue", D: "blue"})
	_, err := Msgpack(reflect.TypeFor[one]()).KeepUnknown(stored, mustMarshal(t, msgpackFormat, one{}))
	require.ErrorIs(t, err, errInterned)
}

func TestUndecodableRowIsReplaced(t *testing.T) {
	for _, f := range formats {
		updated := mustMarshal(t, f, Base{1})
		for _, stored := range [][]byte{nil, []byte(`{"`), mustMarshal(t, f, map[string]string{"ID": "", "New": ""})} {
			merged, err := newCodec(reflect.TypeFor[Base](), f).KeepUnknown(stored, updated)
			require.NoError(t, err)
			require.Equal(t, updated, merged)
		}
	}
}

func requireNotKept(t *testing.T, f format, stored, put any, message string) {
	t.Helper()
	_, err := newCodec(reflect.TypeOf(put), f).KeepUnknown(mustMarshal(t, f, stored), mustMarshal(t, f, put))
	require.ErrorContains(t, err, message)
}

func TestElementsWithoutAnIDAreEditedReplacedOrRefused(t *testing.T) {
	type line1 struct{ A, B, C int }
	type line2 struct{ A, B, C, New int }
	stored := []line2{{1, 2, 3, 10}, {4, 5, 6, 20}}
	for _, f := range formats {
		for _, want := range []line2{{1, 8, 9, 10}, {7, 8, 9, 0}} {
			row := rewrite(t, f, mustMarshal(t, f, stored), []line1{{want.A, want.B, want.C}, {4, 5, 6}})
			requireReads(t, f, row, []line2{want, stored[1]})
		}
		for _, put := range [][]line1{
			{{7, 2, 3}, {4, 5, 6}}, {{7, 8, 3}, {4, 5, 6}}, {{7, 5, 6}}, {{4, 2, 3}, {7, 5, 6}},
		} {
			requireNotKept(t, f, stored, put, "changed or replaced")
		}
		requireNotKept(t, f, []item2{{1, 0, 10}, {1, 1, 20}}, []item1{{1, 5}}, "changed or replaced")
		requireNotKept(t, f, []item2{{1, 0, 10}, {1, 1, 20}}, []item1{{1, 5}, {1, 1}}, "changed or replaced")
		requireNotKept(t, f, [][]item2{{{1, 0, 10}}}, [][]item1{{{1, 5}}}, "changed or replaced")
	}
}

type itemList []item1

func (l *itemList) UnmarshalJSON(b []byte) error    { return json.Unmarshal(b, (*[]item1)(l)) }
func (l *itemList) UnmarshalMsgpack(b []byte) error { return msgpack.Unmarshal(b, (*[]item1)(l)) }

// wrapped writes its content under the key V, and also reads the key Old.
type wrapped struct{ content item1 }

func (w wrapped) MarshalJSON() ([]byte, error) { return json.Marshal(boxed(w.content)) }

func (w *wrapped) UnmarshalJSON(b []byte) error {
	var stored struct {
		V   item1
		Old int
	}
	err := json.Unmarshal(b, &stored)
	w.content = stored.V
	w.content.Count += stored.Old
	return err
}

func TestUnknownFieldsSurviveMarshalingMethods(t *testing.T) {
	row := rewrite(t, jsonFormat, []byte(`{"Old":1,"New":2,"V":{"ID":1,"New":3}}`), wrapped{item1{1, 5}})
	require.JSONEq(t, `{"New":2,"V":{"ID":1,"Count":5,"New":3}}`, string(row))
}

func TestAnArrayWithoutRoomForUnknownFieldsIsRefused(t *testing.T) {
	requireNotKept(t, msgpackFormat, struct{ A, New int }{1, 2}, Tuple{A: 1}, "as_array")
}

func TestJSONNamesThatDifferInCaseAreNotMerged(t *testing.T) {
	requireNotKept(t, jsonFormat, map[string]int{"ID": 1, "Id": 2}, Base{1}, "only in case")
}

type gauge box[float64]

func (g *gauge) UnmarshalMsgpack(b []byte) error { return msgpack.Unmarshal(b, (*box[float64])(g)) }

func TestUnknownFieldsSurviveBesideNaN(t *testing.T) {
	stored := mustMarshal(t, msgpackFormat, map[string]float64{"V": 1, "New": 2})
	row, err := Msgpack(reflect.TypeFor[gauge]()).KeepUnknown(stored, mustMarshal(t, msgpackFormat, gauge{math.NaN()}))
	require.NoError(t, err)
	require.Contains(t, string(row), "New")
}
