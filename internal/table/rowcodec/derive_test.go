package rowcodec

import (
	"reflect"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// requireDerived derives the fields at paths in now, which has replaced earlier.
func requireDerived[T any](t *testing.T, paths []string, migrate func(*T), earlier, now, want T) {
	t.Helper()
	for _, codec := range []*Codec{Msgpack(reflect.TypeFor[T]()), JSON(reflect.TypeFor[T]())} {
		stored := func(row *T) *T {
			data, err := codec.Marshal(row)
			require.NoError(t, err)
			read := new(T)
			_, err = codec.Unmarshal(data, read)
			require.NoError(t, err)
			return read
		}
		derivation := func(row *T) Derivation {
			result := stored(row)
			codec.Clear(result, paths)
			migrate(result)
			return Derivation{Row: stored(row), Result: stored(result)}
		}
		d := derivation(&now)
		changed := codec.Derive(d, derivation(&earlier), paths)
		require.Equal(t, stored(&want), d.Row)
		require.Equal(t, !reflect.DeepEqual(now, want), changed)
	}
}

type pricedPart struct{ Euros, Cents int }

func (p *pricedPart) toCents() { p.Cents += 100 * p.Euros }

func TestDeriveReachesFieldsInEveryContainer(t *testing.T) {
	type row struct {
		Pointer, Fresh *pricedPart
		Map            map[string]pricedPart
		Array          [2]pricedPart
	}
	migrate := func(r *row) {
		for _, part := range []*pricedPart{r.Pointer, r.Fresh, &r.Array[0], &r.Array[1]} {
			if part != nil {
				part.toCents()
			}
		}
		for key, part := range r.Map {
			part.toCents()
			r.Map[key] = part
		}
	}
	type parts = map[string]pricedPart
	requireDerived(t, []string{"Pointer.Cents", "Fresh.Cents", "Map[].Cents", "Array[].Cents"}, migrate,
		row{&pricedPart{1, 100}, nil, parts{"a": {1, 100}, "set": {1, 0}}, [2]pricedPart{{1, 100}, {2, 7}}},
		row{&pricedPart{2, 100}, &pricedPart{3, 0}, parts{"a": {2, 100}, "set": {2, 0}, "b": {3, 0}}, [2]pricedPart{{2, 7}, {4, 0}}},
		row{&pricedPart{2, 200}, &pricedPart{3, 300}, parts{"a": {2, 200}, "set": {2, 0}, "b": {3, 300}}, [2]pricedPart{{2, 7}, {4, 400}}})
}

func TestDeriveJudgesEachFieldOfANewStructAlone(t *testing.T) {
	type (
		money struct {
			Cents    int
			Currency string
		}
		Embedded struct{ Double int }
		row      struct {
			*Embedded
			Days  int
			Money *money
			Due   time.Time
			Tags  []int
		}
	)
	day := func(n int) time.Time { return time.Date(2020, 1, n, 0, 0, 0, 0, time.UTC) }
	migrate := func(r *row) {
		r.Money = &money{100 * r.Days, "EUR"}
		r.Due = day(r.Days)
		r.Tags = append(r.Tags, r.Days)
		if r.Days > 1 {
			r.Embedded = &Embedded{2 * r.Days}
		}
	}
	requireDerived(t, []string{"Double", "Money", "Due", "Tags"}, migrate,
		row{nil, 1, &money{100, "USD"}, day(1), []int{1}},
		row{nil, 2, &money{100, "USD"}, day(1), []int{1}},
		row{&Embedded{4}, 2, &money{200, "USD"}, day(2), []int{2}})
}

func TestDeriveFollowsARecursiveType(t *testing.T) {
	type node struct {
		ID, Euros, Cents int
		Children         []*node
	}
	var migrate func(*node)
	migrate = func(n *node) {
		n.Cents += 100 * n.Euros
		for _, child := range n.Children {
			migrate(child)
		}
	}
	tree := func(euros, cents int) node {
		return node{1, 1, 100, []*node{{2, 1, 5, []*node{{3, euros, cents, nil}}}}}
	}
	requireDerived(t, []string{"Cents"}, migrate, tree(1, 100), tree(2, 100), tree(2, 200))
	requireDerived(t, []string{"Cents"}, migrate, tree(1, 99), tree(2, 99), tree(2, 99))
}
