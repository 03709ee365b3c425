package rowcodec

import (
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/big"
	"net"
	"net/netip"
	"net/url"
	"reflect"
	"sync"
	"testing"
	"time"

	dto "github.com/prometheus/client_model/go"
	"github.com/stretchr/testify/require"
	"github.com/vmihailenco/msgpack/v5"
)

func requireLibraryBytes(t *testing.T, f format, value any) []byte {
	t.Helper()
	want, err := libraryMarshal(f, pointerTo(value))
	require.NoError(t, err)
	require.Equal(t, want, mustMarshal(t, f, value), "%s %#v", f, value)
	return want
}

func TestCommonTypesKeepTheirBytes(t *testing.T) {
	for _, value := range []any{
		1, "a", []byte{}, noon, &noon, (*Base)(nil), Stamp{noon}, boxed(time.Second), boxed(fmt.Stringer(nil)),
		sql.NullString{String: "a", Valid: true}, sql.NullTime{Time: noon, Valid: true}, sql.Null[int]{V: 1},
		boxed(url.URL{Scheme: "https", Host: "example.com", Path: "/a b"}), *big.NewInt(-7), boxed(big.NewRat(1, 3)),
		boxed(netip.MustParsePrefix("192.0.2.0/24")), boxed(netip.Addr{}), map[UUID]UUID{{1}: {2}},
		boxed(Decimal{big.NewInt(150), -2}), boxed(json.RawMessage(`[1]`)), boxed(&sync.Mutex{}), boxed(Secret{}),
		&dto.Metric{Label: []*dto.LabelPair{{Name: new("a")}}, Gauge: &dto.Gauge{Value: new(0.0)}},
		&dto.MetricFamily{Type: dto.MetricType_GAUGE.Enum()}, Shadowed{ID: 1}, struct{ base }{base{1}},
		struct{ *Base }{&Base{1}}, Tuple{_msgpack: struct{}{}, A: 1}, Sparse{_msgpack: struct{}{}, A: 1},
	} {
		for _, f := range formats {
			requireReads(t, f, requireLibraryBytes(t, f, value), value)
		}
	}
}

func TestMsgpackFeaturesKeepTheirBytes(t *testing.T) {
	type tagged struct {
		A, B string `msgpack:",intern"`
		C    any    `msgpack:"'c:,d', intern"`
		D    string `msgpack:"x:(a,omitempty,)"`
		Base `msgpack:"b,noinline"`
	}
	for _, value := range []any{
		tagged{"same", "same", "same", "same", Base{1}}, tagged{}, boxed(errors.New("failed")), Registered{1},
		boxed(&Registered{1}), struct{ Registered }{Registered{1}}, boxed(Level(1)), boxed(Extension{1}),
		boxed[any](&Extension{1}), Event[int]{noon, 1}, boxed(msgpack.RawMessage{1}), boxed(Date{}),
		Sample[int]{noon, 1}, Receipt{noon, 1},
	} {
		requireReads(t, msgpackFormat, requireLibraryBytes(t, msgpackFormat, value), value)
	}
}

func TestEquivalentValuesAreAccepted(t *testing.T) {
	type cached struct {
		Mu    sync.Mutex
		V     any
		cache int
	}
	locked := &cached{V: []string{"a"}, cache: 1}
	locked.Mu.Lock()
	defer locked.Mu.Unlock()
	message := &dto.Metric{Gauge: &dto.Gauge{}}
	message.ProtoReflect()
	for _, value := range []any{
		locked, message, boxed(Decimal{}), boxed(net.IP{192, 0, 2, 1}), boxed(big.NewFloat(0.5)), Stamp{time.Now()},
		boxed[any](map[string]int{"a": 1 << 40}), []any{1, uint8(200), float32(0.1), nil, -time.Hour, json.Number("1")},
		boxed(json.RawMessage(nil)), Sparse{B: []int{}}, boxed("\ufffd \\ufffd"),
	} {
		for _, f := range formats {
			requireLibraryBytes(t, f, value)
		}
	}
}

func TestTypesThatTheLibraryDamagesRoundTrip(t *testing.T) {
	type identified struct {
		UUID
		N int
	}
	type mapped struct {
		Mapped
		N int
	}
	type chain struct {
		*chain
		N int
	}
	for _, value := range []any{
		Payment{noon, 1}, []*Payment{{noon, 1}}, struct{ Payment }{Payment{noon, 1}}, identified{UUID{1}, 2},
		mapped{Mapped{1}, 2}, Date(noon), boxed(Date(noon)), struct{ Date }{Date(noon)}, boxed(Money{1}),
		struct{ Money }{Money{1}}, Price{"EUR", 1}, map[Date]Money{Date(noon): {1}}, struct{ *base }{&base{1}},
		struct{ *base }{}, struct{ *time.Time }{&noon}, map[string]big.Int{"a": *big.NewInt(1)},
		optional[Payment]{Payment{Cents: 1}}, optional[big.Int]{*big.NewInt(1)}, optional[any]{false},
		optional[Date]{Date(noon)}, optional[Money]{Money{1}}, optional[*time.Time]{new(time.Time)},
		chain{chain: &chain{N: 1}}, Dated[int]{noon, 1},
	} {
		requireReads(t, msgpackFormat, mustMarshal(t, msgpackFormat, value), value)
		if data, err := marshal(jsonFormat, value); err == nil {
			requireReads(t, jsonFormat, data, value)
		}
	}
	for _, c := range [][2]any{
		{Payment{noon, 1}, Payment{Time: noon}}, {mapped{Mapped{1}, 2}, mapped{Mapped{1}, 0}},
		{boxed(Date(noon)), boxed(Date{})}, {boxed(Money{1}), boxed(Money{})},
	} {
		damaged, err := libraryMarshal(msgpackFormat, pointerTo(c[0]))
		require.NoError(t, err)
		requireReads(t, msgpackFormat, damaged, c[1])
	}
	for _, value := range []any{boxed(Date(noon)), struct{ Date }{Date(noon)}, boxed(Money{1}), Price{"EUR", 1}} {
		require.NoError(t, libraryUnmarshal(msgpackFormat, mustMarshal(t, msgpackFormat, value), newLike(value)))
	}
}

func TestLossyValuesAreRefused(t *testing.T) {
	cycle := &Link{}
	cycle.Next = cycle
	var loop any
	loop = &loop
	both := []any{
		boxed(Secret{1}), boxed(struct{ Secret }{Secret{1}}), boxed[fmt.Stringer](Level(1)), boxed[any](Secret{1}),
		boxed(new(big.Float).SetPrec(200).SetRat(big.NewRat(1, 3))),
		boxed(Shadowed{Base{1}, 2}), boxed(Forgetful{1}),
		boxed(cycle), boxed(loop), boxed(make(chan int)), boxed(1i), boxed(new(*int)),
		boxed[any](Shadowed{Base{1}, 2}), boxed[any](boxed(Secret{1})), boxed[any](errors.New("failed")),
		boxed[any](struct{ Secret }{Secret{1}}),
	}
	for f, values := range map[format][]any{
		msgpackFormat: {
			boxed(uintptr(1)), boxed(map[any]int{int8(1): 1, 1: 2}), boxed(msgpack.RawMessage{}),
			boxed[any](map[int]int{1: 2}),
		},
		jsonFormat: {
			boxed("\xff"), boxed(map[string]int{"\xff": 1}), boxed(math.NaN()), boxed[any](int64(1<<53 + 1)),
			boxed(Payment{noon, 1}), boxed(Date(noon)), boxed(noon.In(time.FixedZone("", 3601))),
			boxed(url.URL{User: url.User("a")}), boxed(errors.New("failed")), boxed(struct{ *base }{&base{1}}),
			boxed[any](boxed(int64(1<<53 + 1))), boxed[any](json.RawMessage("[9007199254740993]")),
			boxed[any](*big.NewInt(1)), boxed[any](Payment{noon, 1}), boxed[any](boxed("\xff")),
		},
	} {
		for _, value := range append(values, both...) {
			_, err := marshal(f, value)
			require.ErrorContains(t, err, "field V", "%s %T", f, value)
			require.ErrorContains(t, err, "; ", "a remedy")
			require.ErrorContains(t, err, "Codec")
			t.Log(err)
		}
	}
}

func TestDepthIsLimitedToWhatDecodes(t *testing.T) {
	for f, limit := range map[format]int{msgpackFormat: 100, jsonFormat: maxJSONDepth} {
		var list *Link
		for range limit {
			list = &Link{list}
		}
		require.NoError(t, unmarshal(f, mustMarshal(t, f, list), new(Link)))
		_, err := marshal(f, Link{list})
		require.Error(t, err)
	}
}

func TestValuesThatDoNotFitAreErrors(t *testing.T) {
	for _, f := range formats {
		for _, c := range [][2]any{
			{boxed(int64(5_000_000_000)), box[int32]{}}, {boxed(-1), box[uint64]{}}, {boxed(256), box[*uint8]{}},
			{boxed(uint64(1 << 63)), box[int64]{}}, {boxed(int64(1<<53 + 1)), box[float64]{}},
			{boxed(1<<24 + 1), box[float32]{}}, {boxed(math.Pi), box[float32]{}}, {boxed(1.5), box[int]{}},
			{boxed([3]int{}), box[[2]int]{}}, {boxed([3]byte{}), box[[2]byte]{}}, {boxed("a"), box[time.Time]{}},
			{boxed(map[int]int{300: 1}), box[map[int8]int]{}}, {boxed([]int{1, 300}), box[[]int8]{}},
		} {
			require.ErrorContains(t, unmarshal(f, mustMarshal(t, f, c[0]), newLike(c[1])), "field V", "%s %v", f, c)
		}
		requireReads(t, f, mustMarshal(t, f, []int64{0, -3, 1 << 60}), [4]float32{0, -3, 1 << 60})
	}
}

// Equal compares locations, so this finds time.Local also where that is UTC.
func TestTimesAreNeverLocal(t *testing.T) {
	shapes := func(at time.Time) []any {
		return []any{
			at, boxed(&at), map[time.Time][]time.Time{at: {at}}, map[string]box[time.Time]{"a": {at}},
			boxed[any](at), map[string]any{"a": []any{at}}, Event[int]{at, 1}, Date(at), Payment{at, 1},
		}
	}
	for i, value := range shapes(noon.Local()) {
		requireReads(t, msgpackFormat, mustMarshal(t, msgpackFormat, value), shapes(noon)[i])
	}
	for _, at := range []time.Time{noon.Local(), noon.In(time.FixedZone("east", 7200))} {
		want := at.In(fixedZone(at))
		for i, value := range shapes(at)[:4] {
			data := mustMarshal(t, jsonFormat, value)
			if i != 2 || want.Location() == time.UTC {
				requireReads(t, jsonFormat, data, shapes(want)[i])
			}
		}
		for _, f := range formats {
			requireReads(t, f, mustMarshal(t, f, Stamp{at}), Stamp{want})
		}
	}
	requireReads(t, jsonFormat, []byte(`"2026-03-01T12:00:00.000000005+00:00"`), noon)
}

func TestClassAndStoresNothing(t *testing.T) {
	for class, values := range map[string][]any{
		"map": {&Base{}, map[int]int{}}, "list": {[]int{}}, "string": {"", []byte{}}, "number": {1, 1.5},
		"bool": {true}, "": {noon, Payment{}, UUID{}, new(any)},
	} {
		for _, value := range values {
			for _, f := range formats {
				c := newCodec(reflect.TypeOf(value), f)
				require.Equal(t, class, c.Class(), "%s %T", f, value)
				require.NoError(t, c.StoresNothing())
			}
		}
	}
	require.Error(t, Msgpack(reflect.TypeFor[*Secret]()).StoresNothing())
	require.Error(t, JSON(reflect.TypeFor[Date]()).StoresNothing())
	require.NoError(t, Msgpack(reflect.TypeFor[Date]()).StoresNothing())
	require.NoError(t, Msgpack(reflect.TypeFor[Money]()).StoresNothing())
}

type plainRow struct {
	Base
	Name, Email string
	Score       float64
	Tags        []string
	Labels      map[string]string
	Created     time.Time
	Parent      *Base `msgpack:",omitempty"`
}

var plain = plainRow{Base{7}, "Ada", "ada@example.com", 1.5, []string{"a", "b"}, map[string]string{"k": "v"}, noon, nil}

func TestPlainStructsAreNotReadBack(t *testing.T) {
	for _, f := range formats {
		_, verify, err := planFor(reflect.TypeOf(plain), f).encode(reflect.ValueOf(&plain).Elem())
		require.NoError(t, err)
		require.False(t, verify, f)
	}
}

func BenchmarkPlainStruct(b *testing.B) {
	for _, f := range formats {
		c := newCodec(reflect.TypeOf(plain), f)
		data := mustMarshal(b, f, plain)
		run := func(name string, call func()) {
			b.Run(string(f)+"/"+name, func(b *testing.B) {
				for b.Loop() {
					call()
				}
			})
		}
		run("marshal", func() { _, _ = c.Marshal(new(plain)) })
		run("marshal-library", func() { _, _ = libraryMarshal(f, pointerTo(plain)) })
		run("unmarshal", func() { _, _ = c.Unmarshal(data, new(plainRow)) })
		run("unmarshal-library", func() { _ = libraryUnmarshal(f, data, new(plainRow)) })
	}
}

// partial stores only the ID of its item.
type partial struct{ Item item1 }

func (p partial) MarshalText() ([]byte, error)  { return json.Marshal(p.Item.ID) }
func (p *partial) UnmarshalText(b []byte) error { return json.Unmarshal(b, &p.Item.ID) }

func TestMethodsThatDropANestedFieldAreRefused(t *testing.T) {
	for _, f := range formats {
		_, err := newCodec(reflect.TypeFor[partial](), f).Marshal(&partial{item1{1, 2}})
		require.ErrorContains(t, err, "Item.Count")
	}
}
