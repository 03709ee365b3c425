package rowcodec

import (
	"bytes"
	"encoding/base64"
	"encoding/gob"
	"encoding/json"
	"reflect"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vmihailenco/msgpack/v5"
)

// These types store a T in their own ways.
type (
	jsonText[T any]     struct{ V T }
	msgpackBytes[T any] struct{ V T }
	gobText[T any]      struct{ V T }
	privateText[T any]  struct{ v T }
	privateJSON[T any]  struct{ v T }
)

func (j jsonText[T]) MarshalText() ([]byte, error)  { return json.Marshal(box[T](j)) }
func (j *jsonText[T]) UnmarshalText(b []byte) error { return json.Unmarshal(b, (*box[T])(j)) }

func (m msgpackBytes[T]) MarshalBinary() ([]byte, error)  { return msgpack.Marshal(box[T](m)) }
func (m *msgpackBytes[T]) UnmarshalBinary(b []byte) error { return msgpack.Unmarshal(b, (*box[T])(m)) }

func (g gobText[T]) MarshalText() ([]byte, error) {
	var out bytes.Buffer
	err := gob.NewEncoder(&out).Encode(box[T](g))
	return base64.StdEncoding.AppendEncode(nil, out.Bytes()), err
}

func (g *gobText[T]) UnmarshalText(b []byte) error {
	return gob.NewDecoder(base64.NewDecoder(base64.StdEncoding, bytes.NewReader(b))).Decode((*box[T])(g))
}

func (p privateText[T]) MarshalText() ([]byte, error) { return gobText[T]{p.v}.MarshalText() }
func (p *privateText[T]) UnmarshalText(b []byte) error {
	var g gobText[T]
	err := g.UnmarshalText(b)
	p.v = g.V
	return err
}

func (p privateJSON[T]) MarshalJSON() ([]byte, error) { return json.Marshal([]T{p.v}) }
func (p *privateJSON[T]) UnmarshalJSON(b []byte) error {
	return json.Unmarshal(b, &[1]*T{&p.v})
}

// recordsOf returns what a catalog has after it has admitted the types of these values.
func recordsOf(f format, values ...any) Recorded {
	recorded := Recorded{}
	for _, value := range values {
		c := newCodec(reflect.TypeOf(value), f)
		for _, k := range c.Kinds() {
			if !slices.Contains(recorded[k.Stored], k.Kind) {
				recorded[k.Stored] = append(recorded[k.Stored], k.Kind)
			}
		}
		recorded, _ = recorded.With(c.Records())
	}
	return recorded
}

// putOver returns the row after one version has put a value over that of another.
func putOver(t *testing.T, f format, stored, put any) ([]byte, error) {
	t.Helper()
	c := newCodec(reflect.TypeOf(put), f)
	return c.KeepUnknown(mustMarshal(t, f, stored), mustMarshal(t, f, put), recordsOf(f, stored, put))
}

func requireKept(t *testing.T, f format, stored, put, want any) {
	t.Helper()
	row, err := putOver(t, f, stored, put)
	require.NoError(t, err, "%s %T", f, put)
	requireReads(t, f, row, want)
}

type beside[T any] struct {
	N       int
	Field   T
	Omitted T `msgpack:",omitempty" json:",omitzero"`
	Pointer *T
	Map     map[string]T
	List    []T
}

func besides[T any](n int, v T) beside[T] {
	return beside[T]{n, v, v, &v, map[string]T{"a": v}, []T{v}}
}

func TestUnknownFieldsInAMethodsJSONOrMessagePackAreKept(t *testing.T) {
	stored, put, want := item2{1, 2, 3}, item1{1, 5}, item2{1, 5, 3}
	for _, f := range formats {
		requireKept(t, f, jsonText[item2]{stored}, jsonText[item1]{put}, jsonText[item2]{want})
		requireKept(t, f, msgpackBytes[item2]{stored}, msgpackBytes[item1]{put}, msgpackBytes[item2]{want})
		requireKept(t, f, boxed(&jsonText[[]item2]{[]item2{stored}}), boxed(&jsonText[[]item1]{[]item1{put}}),
			boxed(&jsonText[[]item2]{[]item2{want}}))
		_, err := putOver(t, f, []jsonText[item2]{{stored}}, []jsonText[item1]{{put}})
		require.ErrorContains(t, err, "changed or replaced")
		unset := []jsonText[item2]{{item2{1, 2, 0}}}
		requireKept(t, f, unset, []jsonText[item1]{{put}}, []jsonText[item2]{{item2{1, 5, 0}}})
	}
}

// checkOpaque tests two versions of a type whose encoding has no room for unknown fields.
func checkOpaque[Old, New any](t *testing.T, older func(item1) Old, newer func(item2) New) {
	for _, f := range formats {
		for _, item := range []item2{{1, 2, 3}, {0, 0, 3}} {
			stored := besides(1, newer(item))
			same := older(item1{item.ID, item.Count})
			requireKept(t, f, stored, besides(2, same), besides(2, newer(item)))

			changed := older(item1{1, 5})
			for _, change := range []func(*beside[Old]){
				func(b *beside[Old]) { b.Field = changed },
				func(b *beside[Old]) { b.Omitted = changed },
				func(b *beside[Old]) { b.Pointer = &changed },
				func(b *beside[Old]) { b.Map["a"] = changed },
				func(b *beside[Old]) { b.List[0] = changed },
			} {
				put := besides(1, same)
				change(&put)
				_, err := putOver(t, f, stored, put)
				require.ErrorContains(t, err, "table.Convert", "%s %#v", f, put)
			}
		}
		_, err := putOver(t, f, newer(item2{1, 2, 3}), older(item1{1, 5}))
		require.ErrorContains(t, err, `.New", which this program's marshaling methods would erase`)

		// A row that this version has written lacks nothing.
		own := older(item1{1, 5})
		recorded := recordsOf(f, own, newer(item2{}))
		updated := mustMarshal(t, f, own)
		c := newCodec(reflect.TypeFor[Old](), f)
		row, err := c.KeepUnknown(mustMarshal(t, f, older(item1{1, 2})), updated, recorded)
		require.NoError(t, err)
		require.Equal(t, updated, row)
	}
}

func TestAValueWithAnOpaqueEncodingIsKeptOrItsChangeRefused(t *testing.T) {
	checkOpaque(t, func(i item1) gobText[item1] { return gobText[item1]{i} },
		func(i item2) gobText[item2] { return gobText[item2]{i} })
	checkOpaque(t, func(i item1) privateText[item1] { return privateText[item1]{i} },
		func(i item2) privateText[item2] { return privateText[item2]{i} })
	checkOpaque(t, func(i item1) privateJSON[item1] { return privateJSON[item1]{i} },
		func(i item2) privateJSON[item2] { return privateJSON[item2]{i} })
}

func TestARemovedFieldOfAnOpaqueEncodingIsErased(t *testing.T) {
	type trimmed struct {
		ID, Count int
		_         struct{} `table:"removed=New"`
	}
	for _, f := range formats {
		stored := gobText[item2]{item2{1, 2, 3}}
		want := gobText[item2]{item2{1, 5, 0}}
		requireKept(t, f, stored, gobText[trimmed]{trimmed{ID: 1, Count: 5}}, want)

		// Release 0.12 has admitted the removal without a declaration, and has recorded only the kinds.
		put := gobText[item1]{item1{1, 5}}
		recorded := recordsOf(f, put)
		recorded["V.New"] = []string{"number"}
		c := newCodec(reflect.TypeOf(put), f)
		row, err := c.KeepUnknown(mustMarshal(t, f, stored), mustMarshal(t, f, put), recorded)
		require.NoError(t, err)
		requireReads(t, f, row, want)
	}
}

func TestANameThatOnlyMethodsWriteCannotChangeUnnoticed(t *testing.T) {
	type owner struct {
		Owner string `json:"owner,omitempty"`
	}
	type retagged struct {
		Owner string `json:"user,omitempty"`
	}
	type renamed struct {
		User string `json:"owner,omitempty" msgpack:"Owner"`
	}
	check := func(f format, older, newer any) error {
		wasRemoved := func(string) bool { return false }
		return newCodec(reflect.TypeOf(newer), f).CheckWritten(recordsOf(f, older), wasRemoved)
	}
	for _, f := range formats {
		require.ErrorContains(t, check(f, jsonText[owner]{}, jsonText[retagged]{}), `removed=V.owner"`)
		require.ErrorContains(t, check(f, gobText[owner]{}, gobText[renamed]{}), `removed=V.Owner"`)
		require.NoError(t, check(f, jsonText[owner]{}, jsonText[renamed]{}))
		require.NoError(t, check(f, gobText[owner]{}, gobText[retagged]{}))
		require.NoError(t, check(f, gobText[item1]{}, gobText[item2]{}))
		require.NoError(t, check(f, gobText[item2]{}, gobText[item1]{}))
	}
}

func TestAPointerToZeroInAnUnknownFieldBlocksAnEdit(t *testing.T) {
	for _, f := range formats {
		for _, stored := range []any{
			[]withRemoved[*int]{{"a", new(0)}}, []withRemoved[*Base]{{"a", &Base{}}},
			[]withRemoved[box[*bool]]{{"a", boxed(new(false))}},
		} {
			_, err := putOver(t, f, stored, []box[string]{{"b"}})
			require.ErrorContains(t, err, "changed or replaced", "%s %T", f, stored)
		}
		requireKept(t, f, []withRemoved[*int]{{"a", nil}}, []box[string]{{"b"}}, []withRemoved[*int]{{"b", nil}})
	}
}
