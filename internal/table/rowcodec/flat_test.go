package rowcodec

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"log"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/vmihailenco/msgpack/v5"

	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
)

type (
	namedInt    int16
	namedString string
	withPrivate struct {
		A       int
		private string
		B       string
	}
	withPromotedMethods struct {
		Level
		A int
	}
)

var (
	flatFields = []any{
		false, 0, int8(0), int16(0), int32(0), int64(0), uint(0), uint8(0), uint16(0), uint32(0), uint64(0),
		float32(0), 0.0, "", "", time.Time{}, time.Time{}, time.Second, namedInt(0), namedString(""),
	}
	// otherFields have methods, or are not scalars.
	otherFields = []any{Level(0), Redacted(""), Registered{}, Date{}, Stamp{}, Base{}, new(0), []byte{}}
	// declaredRows have what reflect.StructOf can't make.
	declaredRows = []any{
		withPrivate{private: ""}, withPromotedMethods{}, struct{ *base }{}, struct{ base }{}, struct{}{},
		Tuple{}, Sparse{}, Shadowed{}, Secret{}, Stamp{}, Date{}, Payment{}, Money{}, Registered{}, Mapped{},
	}
)

func oneOf[T any](r *rand.Rand, choices []T) T { return choices[r.IntN(len(choices))] }

// generateRowType returns a struct that is flat, or nearly so.
func generateRowType(r *rand.Rand, depth int) reflect.Type {
	tags := []string{
		",omitempty", ",omitempty", "-", ",intern", "A", "AB", ",alias:B", ",alias:old",
		strings.Repeat("n", maxShortName), strings.Repeat("n", maxShortName+1),
	}
	var fields []reflect.StructField
	for _, letter := range r.Perm(26)[:1+r.IntN(1<<r.IntN(5)+2)] {
		f := reflect.StructField{Name: string(rune('A' + letter)), Type: reflect.TypeOf(oneOf(r, flatFields))}
		switch choice := r.IntN(30); {
		case choice == 0:
			f.Type = reflect.TypeOf(oneOf(r, otherFields))
		case choice <= 2 && depth > 0:
			f.Anonymous = true
			f.Type = generateRowType(r, depth-1)
			if choice == 2 {
				f.Type = reflect.PointerTo(f.Type)
			}
		case choice <= 10:
			f.Tag = reflect.StructTag(fmt.Sprintf("msgpack:%q", oneOf(r, tags)))
		}
		fields = append(fields, f)
	}
	return reflect.StructOf(fields)
}

// fillRandomly sets the scalars and times in v, also private ones. It leaves some of them zero.
func fillRandomly(r *rand.Rand, v reflect.Value) {
	number := int64(r.Uint64()) >> r.IntN(64)
	switch {
	case v.Kind() == reflect.Struct && !isTime(v.Type()):
		for i := range v.NumField() {
			fillRandomly(r, settable(v.Field(i)))
		}
	case r.IntN(6) == 0:
	case v.Kind() == reflect.Struct:
		*timeIn(v) = time.Unix(number>>24, r.Int64N(2)*r.Int64N(1e9))
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fillRandomly(r, v.Elem())
	case v.Kind() == reflect.Bool:
		v.SetBool(true)
	case v.Kind() == reflect.String:
		v.SetString(strings.Repeat(oneOf(r, []string{"a", "é", "\xff", "\xa1A"}), r.IntN(1<<r.IntN(10))))
	case v.CanInt():
		v.SetInt(number)
	case v.CanUint():
		v.SetUint(uint64(number))
	case v.CanFloat():
		v.SetFloat(oneOf(r, []float64{float64(number), r.NormFloat64(), math.NaN(), math.Inf(-1), math.Copysign(0, -1)}))
	}
}

// strangeValue returns the encoding of a value of any kind.
func strangeValue(t *testing.T, r *rand.Rand) []byte {
	if r.IntN(2) == 0 {
		return []byte(oneOf(r, []string{
			"\xc0", "\xc1", "\x80", "\x90", "\x92\x01\x02", "\xc4\x01a", "\xdb\x00\x00\x00\x01a",
			"\xd0\x01", "\xcf\xff\xff\xff\xff\xff\xff\xff\xff", "\xd3\x80\x00\x00\x00\x00\x00\x00\x00",
			"\xca\x7f\x80\x00\x01", "\xcb\x7f\xf0\x00\x00\x00\x00\x00\x01", // signaling NaNs
			"\xd4\x80\x00", "\xd4\xff\x00", "\xc7\x00\xff", "\xd6\x0d1234", "\xd6\x051234", "\xc7\x04\xff1234",
			"\xd7\xff\xff\xff\xff\xff1234", "\xc7\x0c\xff\xff\xff\xff\xff\x7f\xff\xff\xff\xff\xff\xff\xff",
			"\xb42024-01-02T03:04:05Z",
		}))
	}
	kinds := flatFields
	if r.IntN(2) == 0 {
		kinds = []any{0.0, float32(0), int64(0), uint64(0)} // These may or may not fit another number.
	}
	v := reflect.New(reflect.TypeOf(oneOf(r, kinds))).Elem()
	fillRandomly(r, v)
	data, err := msgpack.Marshal(v.Interface())
	require.NoError(t, err)
	return data
}

// changePairs returns a map with one pair changed, moved, repeated, added or removed. It returns other data as it is.
func changePairs(t *testing.T, r *rand.Rand, data []byte) []byte {
	stored, err := parseMsgpack(data)
	if err != nil || stored.shape != shapeMap || len(stored.children) == 0 {
		return data
	}
	var pairs [][]byte
	for _, child := range stored.children {
		pairs = append(pairs, slices.Concat(child.key, child.raw))
	}
	i := r.IntN(len(pairs))
	j := r.IntN(len(pairs))
	switch r.IntN(8) {
	case 0:
		pairs = slices.Delete(pairs, i, i+1)
	case 1:
		pairs[i], pairs[j] = pairs[j], pairs[i]
	case 2:
		pairs = slices.Insert(pairs, j, slices.Concat(stored.children[i].key, strangeValue(t, r)))
	case 3:
		name := oneOf(r, []string{"\xa3old", "\xa3new", "\xa0", "\xc0", "\xd9\x01A", "\xc4\x01B"})
		pairs = slices.Insert(pairs, j, slices.Concat([]byte(name), strangeValue(t, r)))
	default:
		pairs[i] = slices.Concat(stored.children[i].key, strangeValue(t, r))
	}
	var changed bytes.Buffer
	require.NoError(t, msgpack.NewEncoder(&changed).EncodeMapLen(len(pairs)))
	return append(changed.Bytes(), slices.Concat(pairs...)...)
}

// damage returns a changed copy of a row.
func damage(t *testing.T, r *rand.Rand, data []byte) []byte {
	data = bytes.Clone(data)
	if len(data) == 0 {
		return data
	}
	i := r.IntN(len(data))
	switch r.IntN(12) {
	case 0:
		return data[:i]
	case 1:
		return append(data, strangeValue(t, r)...)
	case 2:
		return slices.Delete(data, i, i+1)
	case 3:
		return slices.Insert(data, i, byte(r.Uint32()))
	case 4:
		data[0] ^= 1 << r.IntN(8) // the number of pairs
	case 5, 6:
		data[i] ^= 1 << r.IntN(8)
	default:
		return changePairs(t, r, data)
	}
	return data
}

// identical is like reflect.DeepEqual, but compares floats by their bits.
func identical(a, b reflect.Value) bool {
	switch {
	case a.CanFloat():
		return math.Float64bits(a.Float()) == math.Float64bits(b.Float())
	case a.Kind() == reflect.Pointer && !a.IsNil() && !b.IsNil():
		return identical(a.Elem(), b.Elem())
	case a.Kind() == reflect.Struct && !isTime(a.Type()):
		for i := range a.NumField() {
			if !identical(settable(a.Field(i)), settable(b.Field(i))) {
				return false
			}
		}
		return true
	}
	return reflect.DeepEqual(a.Interface(), b.Interface())
}

// requireDecodersAgree decodes data with and without decodeFlat, into equal values that are not always zero.
func requireDecodersAgree(t *testing.T, r *rand.Rand, p *plan, data []byte) (refused bool) {
	general := *p
	general.flat = false
	got, want := p.zero(), p.zero()
	if r.IntN(2) == 0 {
		seed := r.Uint64()
		fillRandomly(rand.New(rand.NewPCG(seed, 0)), got)
		fillRandomly(rand.New(rand.NewPCG(seed, 0)), want)
	}
	wantFound, wantErr := decodeMsgpack(&general, data, want, false)
	input := bytes.Clone(data)
	found, err := decodeMsgpack(p, input, got, false)
	require.True(t, bytes.Equal(data, input), "the data was modified")
	clear(input) // The value must not refer to it.
	require.Equal(t, fmt.Sprint(wantErr), fmt.Sprint(err), "%v from %x", p.typ, data)
	require.Equal(t, wantFound, found, "%v from %x", p.typ, data)
	if err == nil && !identical(want, got) {
		t.Fatalf("%v from %x: expected %+v, found %+v", p.typ, data, want, got)
	}
	return err != nil
}

func TestFlatDecoderAgreesWithTheGeneralOne(t *testing.T) {
	defer log.SetOutput(log.Writer())
	log.SetOutput(io.Discard) // The library logs duplicate names.
	seed := cmp.Or(*seedFlag, tier.Seed())
	t.Logf("-seed %d", seed)
	r := rand.New(rand.NewPCG(seed, 0))
	// Random damage seldom gives a field of one type a value of a particular other one.
	for _, value := range flatFields {
		p := planFor(reflect.StructOf([]reflect.StructField{{Name: "A", Type: reflect.TypeOf(value)}}), msgpackFormat)
		require.True(t, p.flat)
		for range 500 {
			data := append([]byte("\x81\xa1A"), strangeValue(t, r)...)
			requireDecodersAgree(t, r, p, data)
			requireDecodersAgree(t, r, p, data[:len(data)-1])
		}
	}
	const rowsPerType = 30
	types := tier.Pick(1000, 20_000)
	var inOnePass, inTwo, refused int
	for range types {
		typ := generateRowType(r, 2)
		if r.IntN(8) == 0 {
			typ = reflect.TypeOf(oneOf(r, declaredRows))
		}
		p := planFor(typ, msgpackFormat)
		for range rowsPerType {
			v := p.zero()
			fillRandomly(r, v)
			data, _, err := p.encode(v)
			if err != nil {
				continue
			}
			if p.flat && !p.asArray && p.privateKey == "" {
				require.True(t, p.decodeFlat(data, p.zero()), "%v from %x takes the slow path", typ, data)
			}
			for range r.IntN(3) {
				data = damage(t, r, data)
			}
			switch failed := requireDecodersAgree(t, r, p, data); {
			case !p.flat:
			case failed:
				refused++
			case p.decodeFlat(data, p.zero()):
				inOnePass++
			default:
				inTwo++
			}
		}
	}
	t.Logf("rows of flat types: %d in one pass, %d in two, %d refused", inOnePass, inTwo, refused)
	require.Greater(t, min(inOnePass, inTwo, refused), types*rowsPerType/100)
}

func TestTheShortStringsOfARowTakeOneAllocation(t *testing.T) {
	type row struct {
		Long  string
		ID    int64
		A, B  string
		Named namedString
	}
	codec := Msgpack(reflect.TypeFor[row]())
	// A long string stays apart, so that a program that keeps a short one doesn't keep it too.
	for long, allocations := range map[int]float64{0: 1, 10: 1, maxSharedBytes: 2} {
		want := row{Long: strings.Repeat("x", long), ID: -7, A: "first", B: "second", Named: "third"}
		data, err := codec.Marshal(&want)
		require.NoError(t, err)
		got := new(row)
		require.Equal(t, allocations, testing.AllocsPerRun(100, func() { _, err = codec.Unmarshal(data, got) }))
		require.NoError(t, err)
		require.Equal(t, want, *got)
	}
}

func BenchmarkDecodeFlat(b *testing.B) {
	type user struct {
		ID, Org, Created  int64
		Email, Name, Note string
	}
	type order struct {
		OrderNumber      uint64
		CustomerID       string
		Quantity         int32
		BalanceCents     int
		UnitPrice        float64
		Paid, Shipped    bool
		PlacedAt         time.Time
		Currency, Status string
	}
	for _, row := range []any{
		&user{
			123_456, 3456, 1_700_123_456, "2kq9x0v7m1c4z@example.com", "User 123456",
			"invited by 9e3779b97f4a7c15 with the single-use code 61c8864680b583eb",
		},
		&order{1 << 40, "c-20931", 3, -12_950, 19.99, true, false, time.Unix(1_700_000_000, 5), "EUR", "packed"},
	} {
		typ := reflect.TypeOf(row).Elem()
		b.Run(typ.Name(), func(b *testing.B) {
			codec := Msgpack(typ)
			data, err := codec.Marshal(row)
			require.NoError(b, err)
			b.ReportAllocs()
			for b.Loop() {
				_, err = codec.Unmarshal(data, row)
			}
			require.NoError(b, err)
		})
	}
}
