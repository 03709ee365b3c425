package rowcodec

import (
	"bytes"
	"cmp"
	"database/sql"
	"flag"
	"fmt"
	"io"
	"log"
	"math"
	"math/big"
	"math/rand/v2"
	"net/netip"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"testing"

	dto "github.com/prometheus/client_model/go"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
)

var seedFlag = flag.Uint64("seed", 0, "seed of the generated types")

// leaves read back deeply equal if they read back at all, so the test needs no equality of its own.
var leaves = []any{
	true, int8(-128), 300, int64(math.MinInt64), uint16(65535), uint64(math.MaxUint64), float32(0.1), float32(3e20),
	math.Pi, 1e20 / 3, "text", "\xff", []byte{1}, [2]byte{1, 2}, noon, Date(noon), Money{1}, Price{"EUR", 1},
	Payment{noon, 1}, Payment{Cents: 1}, Stamp{noon}, Secret{1}, Shadowed{Base{1}, 2}, Tuple{A: 1}, Sparse{A: 1},
	UUID{1}, Redacted("a"), Forgetful{1}, Registered{1}, Level(1), Extension{1}, Mapped{1}, Event[int]{noon, 1},
	boxed[any]("a"), boxed[any](Secret{1}), optional[any]{false}, boxed[fmt.Stringer](Level(1)),
	struct{ *base }{&base{1}}, big.NewInt(5), big.NewRat(1, 3), &Decimal{big.NewInt(15), -1},
	sql.NullInt64{Int64: 1, Valid: true}, netip.MustParseAddr("192.0.2.1"), &dto.LabelPair{Name: new("a")},
	url.URL{Scheme: "https", Host: "example.com", User: url.User("a")},
}

// generate returns a value of a random type. Maps have one key, so that their encoding is deterministic.
func generate(r *rand.Rand, depth int) (v reflect.Value) {
	switch choice := r.IntN(10); {
	case depth == 0 || choice < 5:
		v = reflect.ValueOf(leaves[r.IntN(len(leaves))])
	case choice == 5:
		elem := generate(r, depth-1)
		v = reflect.Append(reflect.Zero(reflect.SliceOf(elem.Type())), elem, reflect.Zero(elem.Type()))
	case choice == 6:
		key := reflect.ValueOf([]any{"key", -1, UUID{1}, noon}[r.IntN(4)])
		elem := generate(r, depth-1)
		v = reflect.MakeMap(reflect.MapOf(key.Type(), elem.Type()))
		v.SetMapIndex(key, elem)
	case choice == 7:
		v = generate(r, depth-1)
		if !nilable(v.Type()) || !v.IsNil() {
			v = copyOf(v).Addr()
		}
	default:
		v = generateStruct(r, depth-1)
	}
	if r.IntN(5) == 0 {
		return reflect.Zero(v.Type())
	}
	return v
}

func generateStruct(r *rand.Rand, depth int) reflect.Value {
	tags := []reflect.StructTag{
		"", "", "", "", `msgpack:",omitempty" json:",omitempty"`, `msgpack:",omitempty" json:",omitzero"`,
		`msgpack:"A" json:"A"`, `msgpack:",noinline" json:"b"`,
	}
	var fields []reflect.StructField
	var values []reflect.Value
	for _, letter := range r.Perm(8)[:1+r.IntN(3)] {
		value := generate(r, depth)
		t := value.Type()
		f := reflect.StructField{Name: string(rune('A' + letter)), Type: t, Tag: tags[r.IntN(len(tags))]}
		f.Anonymous = t.Kind() == reflect.Struct && reflect.PointerTo(t).NumMethod() == 0 && r.IntN(2) == 0
		if f.Anonymous && r.IntN(4) == 0 {
			f.Tag = `msgpack:",inline"`
		}
		if t == reflect.TypeFor[string]() && r.IntN(2) == 0 {
			f.Tag = `msgpack:",intern" json:",string"`
		}
		fields = append(fields, f)
		values = append(values, value)
	}
	v := reflect.New(reflect.StructOf(fields)).Elem()
	for i, value := range values {
		v.Field(i).Set(value)
	}
	return v
}

func TestGeneratedTypesAreEqualOrRefused(t *testing.T) {
	defer log.SetOutput(log.Writer())
	log.SetOutput(io.Discard) // The library logs duplicate names.
	seed := cmp.Or(*seedFlag, tier.Seed())
	t.Logf("-seed %d", seed)
	r := rand.New(rand.NewPCG(seed, 0))
	count := tier.Pick(1500, 10_000)
	accepted := map[format]int{}
	for range count {
		value := generateStruct(r, 3).Interface()
		for _, f := range formats {
			data, err := marshal(f, value)
			checkAgainstLibrary(t, f, value, data, err)
			if err == nil {
				accepted[f]++
				requireReadsGenerated(t, f, data, value)
				checkDamagedRow(t, r, f, value, data)
			}
		}
	}
	t.Log("accepted", accepted, "of", count)
	require.Greater(t, min(accepted[msgpackFormat], accepted[jsonFormat]), count/3)
}

func requireReadsGenerated(t *testing.T, f format, data []byte, value any) {
	p := planFor(reflect.TypeOf(value), f)
	if f == msgpackFormat && anyPlan(p, sharesName) {
		// A shadowed zero of another type can turn a nil slice, map or embedded pointer into an empty one.
		require.NoError(t, p.readBack(data, copyOf(reflect.ValueOf(value))))
		return
	}
	requireReads(t, f, data, value)
}

// checkAgainstLibrary checks that the library's rows still read, and that what it stored whole has the same bytes.
func checkAgainstLibrary(t *testing.T, f format, value any, data []byte, refusal error) {
	old, err := libraryMarshal(f, pointerTo(value))
	oldRead := newLike(value)
	if err != nil || libraryUnmarshal(f, old, oldRead) != nil {
		return
	}
	read := newLike(value)
	err = unmarshal(f, old, read)
	p := planFor(reflect.TypeOf(value), f)
	if err != nil && hasDuplicateNames(p) {
		require.ErrorContains(t, err, "does not fit") // The library truncated a shadowed number into another field.
		return
	}
	require.NoError(t, err, "%s %#v", f, value)
	toUTC := zoneWalk{zone: inUTC}
	toUTC.walk(p, reflect.ValueOf(oldRead).Elem())
	if !hasDuplicateNames(p) {
		require.Equal(t, oldRead, read, "%s", f)
	}
	if reflect.DeepEqual(oldRead, pointerTo(value)) {
		require.NoError(t, refusal, "%s %#v", f, value)
		if f == jsonFormat || !anyPlan(p, hasNewEncoding) {
			require.Equal(t, old, data, "%s %#v", f, value)
		}
	}
}

// hasNewEncoding reports whether p has promoted methods or an embedded pointer, which the library damages.
func hasNewEncoding(p *plan) bool {
	return p.inherits != nil || slices.ContainsFunc(p.fields, func(f *field) bool { return f.behindPointer })
}

func sharesName(p *plan) bool {
	return slices.ContainsFunc(p.fields, func(f *field) bool { return p.byName[f.name].plan != f.plan })
}

func hasDuplicateNames(p *plan) bool { return anyPlan(p, func(p *plan) bool { return p.lossy }) }

func anyPlan(p *plan, is func(*plan) bool) bool {
	for _, f := range p.members {
		if anyPlan(f.plan, is) {
			return true
		}
	}
	return is(p) || p.elem != nil && anyPlan(p.elem, is)
}

// checkDamagedRow changes one byte, which often renames a field, and puts the value over the result.
func checkDamagedRow(t *testing.T, r *rand.Rand, f format, value any, data []byte) {
	stored := bytes.Clone(data)
	stored[r.IntN(len(stored))] ^= 1 << r.IntN(8)
	merged, err := newCodec(reflect.TypeOf(value), f).KeepUnknown(stored, data, nil)
	if err != nil && strings.Contains(err.Error(), "changed or replaced") {
		return // The renamed field was the one that identified an element.
	}
	if err != nil && f == jsonFormat {
		require.ErrorContains(t, err, "differ only in case") // For example, "b" became "f" beside "F".
		return
	}
	if err != nil {
		require.ErrorIs(t, err, errInterned)
		return
	}
	requireReadsGenerated(t, f, merged, value)
}
