package rowcodec

import (
	"encoding/json"
	"log/slog"
	"net/netip"
	"reflect"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

type (
	branch[T any] struct {
		Leaf                     *T
		TheNextNodeWithALongName *branch[T]
	}
	four[T any] struct{ A, B, C, D *T }
	// vast has more fields than the catalog lists.
	vast[T any] = four[four[four[four[T]]]]
	// coded has marshaling methods.
	coded[T any] struct{ V T }
	// afterLevel has a field before V that may be in a former encoding.
	afterLevel[L, T any] struct {
		Level L
		V     T
	}
)

func (c coded[T]) MarshalText() ([]byte, error)     { return json.Marshal(c.V) }
func (c *coded[T]) UnmarshalText(text []byte) error { return json.Unmarshal(text, &c.V) }

func TestAChangedTypeIsNoticedInEveryPart(t *testing.T) {
	deep := branch[int]{Leaf: new(1)}
	for range 20 {
		deep = branch[int]{TheNextNodeWithALongName: new(deep)}
	}
	var last vast[int]
	require.NoError(t, json.Unmarshal([]byte(`{"D":{"D":{"D":{"D":1}}}}`), &last))
	for _, c := range []struct{ stored, next any }{
		{map[string]int{"a": 1}, map[int]int{}},
		{boxed("a"), map[string]int{}},
		{map[string]string{"V": "a"}, boxed(0)},
		{[]int{1, 2}, [1]int{}},
		{[]any{[]string{"a"}}, [][]int{}},
		{[]slog.Level{slog.LevelError}, []netip.Addr{}},
		{[]coded[string]{{"a"}}, []coded[int]{}},
		{deep, branch[string]{}},
		{last, vast[string]{}},
		{afterLevel[int, string]{4, "a"}, afterLevel[slog.Level, int]{}},
	} {
		for _, f := range formats {
			recorded := map[string]string{}
			for _, k := range newCodec(reflect.TypeOf(c.stored), f).Kinds() {
				recorded[k.Stored] = k.Kind
			}
			next := newCodec(reflect.TypeOf(c.next), f)
			_, err := next.Unmarshal(mustMarshal(t, f, c.stored), reflect.New(next.typ).Interface())
			noticed := slices.ContainsFunc(next.Kinds(), func(k FieldKind) bool {
				changed := recorded[k.Stored] != "" && recorded[k.Stored] != k.Kind
				return changed && k.Contains(err)
			})
			require.True(t, noticed, "%s, %T: %v", f, c.next, err)
			require.NotContains(t, err.Error(), "field Level", "a former encoding is no cause")
		}
	}
}
