package rowcodec

import (
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"testing"
	"time"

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
	merged, err := c.KeepUnknown(stored, mustMarshal(t, f, value), nil)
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
	_, err := Msgpack(reflect.TypeFor[one]()).KeepUnknown(stored, mustMarshal(t, msgpackFormat, one{}), nil)
	require.ErrorIs(t, err, errInterned)
}

func TestUndecodableRowKeepsItsUnknownFields(t *testing.T) {
	type newer struct {
		ID  int
		New string
	}
	for _, f := range formats {
		stored := mustMarshal(t, f, map[string]string{"ID": "text", "New": "kept"})
		merged, err := newCodec(reflect.TypeFor[Base](), f).KeepUnknown(stored, mustMarshal(t, f, Base{1}), nil)
		require.NoError(t, err)
		requireReads(t, f, merged, newer{1, "kept"})
	}
}

func TestUndecodableRowIsReplaced(t *testing.T) {
	for _, f := range formats {
		updated := mustMarshal(t, f, Base{1})
		for _, stored := range [][]byte{nil, []byte(`{"`), {0x81, 0xa1}, mustMarshal(t, f, map[string]string{"ID": ""})} {
			merged, err := newCodec(reflect.TypeFor[Base](), f).KeepUnknown(stored, updated, nil)
			require.NoError(t, err)
			require.Equal(t, updated, merged)
		}
	}
}

func requireNotKept(t *testing.T, f format, stored, put any, message string) {
	t.Helper()
	recorded := Recorded{}
	for _, field := range newCodec(reflect.TypeOf(stored), f).Kinds() {
		recorded[field.Stored] = []string{field.Kind}
	}
	c := newCodec(reflect.TypeOf(put), f)
	_, err := c.KeepUnknown(mustMarshal(t, f, stored), mustMarshal(t, f, put), recorded)
	require.ErrorContains(t, err, message)
}

func TestElementsWithoutAnIDMatchOnlyIfUnchanged(t *testing.T) {
	type line1 struct{ A, B, C int }
	type line2 struct{ A, B, C, New int }
	stored := []line2{{1, 2, 3, 10}, {4, 5, 6, 20}}
	for _, f := range formats {
		requireReads(t, f, rewrite(t, f, mustMarshal(t, f, stored), []line1{{4, 5, 6}}), stored[1:])
		requireNotKept(t, f, []item2{{1, 0, 10}, {1, 0, 0}}, []item1{{1, 0}}, "changed or replaced")
		requireNotKept(t, f, []item2{{1, 0, 10}, {1, 0, 0}}, []item1{{1, 0}, {1, 5}}, "changed or replaced")
		for _, put := range [][]line1{
			{{1, 8, 9}, {4, 5, 6}}, {{7, 8, 9}, {4, 5, 6}},
			{{7, 2, 3}, {4, 5, 6}}, {{7, 8, 3}, {4, 5, 6}}, {{7, 5, 6}}, {{4, 2, 3}, {7, 5, 6}},
		} {
			requireNotKept(t, f, stored, put, "changed or replaced")
		}
		requireNotKept(t, f, []item2{{1, 0, 10}, {1, 1, 20}}, []item1{{1, 5}}, "changed or replaced")
		requireNotKept(t, f, []item2{{1, 0, 10}, {1, 1, 20}}, []item1{{1, 5}, {1, 1}}, "changed or replaced")
		requireNotKept(t, f, [][]item2{{{1, 0, 10}}}, [][]item1{{{1, 5}}}, "changed or replaced")
	}
}

type withRemoved[T any] struct {
	V       string
	Removed T
}

func TestOnlyAnUnknownValueBlocksAnEdit(t *testing.T) {
	stored := func(removed any) any { return []map[string]any{{"V": "a", "Removed": removed}} }
	put := []box[string]{{"b"}}
	for _, f := range formats {
		for _, empty := range []any{nil, "", 0, 0.0, false, []int{}, []byte{}, time.Time{}, struct{}{}, boxed(item1{})} {
			rewrite(t, f, mustMarshal(t, f, stored(empty)), put)
			rewrite(t, f, mustMarshal(t, f, []any{stored(empty)}), [][]box[string]{put})
		}
		for _, value := range []any{
			"0", "false", -1, 0.5, true, []int{0}, []bool{false, false}, []byte{0}, []byte{0, 0}, []byte("0"), noon,
			Base{1}, map[string]struct{}{"a": {}},
		} {
			requireNotKept(t, f, stored(value), put, "changed or replaced")
		}
		zeros := map[string]int{"bob": 0}
		requireNotKept(t, f, []withRemoved[map[string]int]{{"a", zeros}}, put, "changed or replaced")
		requireNotKept(t, f, []withRemoved[any]{{"a", zeros}}, put, "changed or replaced")
		requireNotKept(t, f, []withRemoved[box[map[string]int]]{{"a", box[map[string]int]{zeros}}}, put, "or replaced")
	}
	type renamed struct {
		New string `msgpack:",alias:V"`
	}
	row := rewrite(t, msgpackFormat, mustMarshal(t, msgpackFormat, []renamed{{"a"}}), put)
	requireReads(t, msgpackFormat, row, []renamed{{"b"}})
}

func TestASimilarElementInheritsNoPointerToZero(t *testing.T) {
	type older struct{ Kind, Name string }
	type newer struct {
		Kind, Name string
		Role       *int
	}
	for _, f := range formats {
		row := rewrite(t, f, mustMarshal(t, f, []newer{{"user", "bob", new(0)}}), []older{{"user", "eve"}})
		requireReads(t, f, row, []newer{{"user", "eve", nil}})
	}
}

func TestTaggedFieldsIdentifyAnElement(t *testing.T) {
	type older struct {
		ID         int
		Kind, Name string `table:"id"`
	}
	type newer struct {
		ID         int
		Kind, Name string
		Admin      bool
	}
	for _, f := range formats {
		row := mustMarshal(t, f, []newer{{1, "user", "bob", true}, {2, "group", "bob", true}})
		row = rewrite(t, f, row, []older{{3, "group", "bob"}, {1, "user", "eve"}})
		requireReads(t, f, row, []newer{{3, "group", "bob", true}, {1, "user", "eve", false}})
		requireNotKept(t, f, []newer{{ID: 1, Admin: true}}, []older{{ID: 2}}, "changed or replaced")
	}
}

// salted has another encoding each time, and keeps only its first word.
type salted string

func (s salted) MarshalText() ([]byte, error) { return fmt.Appendln(nil, s, rand.Int()), nil }
func (s *salted) UnmarshalText(b []byte) error {
	_, err := fmt.Sscan(string(b), s)
	return err
}

func TestAnUnchangedElementMatchesWhateverItsEncoding(t *testing.T) {
	type newer struct {
		V   salted
		New int
	}
	for _, f := range formats {
		row := rewrite(t, f, mustMarshal(t, f, []newer{{"a", 1}, {"b", 2}}), []box[salted]{{"b"}, {"a"}})
		requireReads(t, f, row, []newer{{"b", 2}, {"a", 1}})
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
	updated := mustMarshal(t, msgpackFormat, gauge{math.NaN()})
	row, err := Msgpack(reflect.TypeFor[gauge]()).KeepUnknown(stored, updated, nil)
	require.NoError(t, err)
	require.Contains(t, string(row), "New")
}
