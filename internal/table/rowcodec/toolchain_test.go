package rowcodec

import (
	"database/sql"
	"encoding/json"
	"fmt"
	"log/slog"
	"math/big"
	"net"
	"net/netip"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// A rollout mixes programs that are built with different Go releases, so each must read what the others wrote.

//lint:file-ignore SA5008 These tests need tags that Go releases treat differently.

type standardRow struct {
	Text     string
	Quoted   string `json:",string"`
	Floats   []float64
	Small    float32
	Blob     []byte
	Array    [2]byte
	At       time.Time
	Duration time.Duration
	Raw      json.RawMessage
	Wrapped  coded[json.RawMessage]
	Number   json.Number
	Big      *big.Int
	IP       net.IP
	Levels   map[netip.Addr]slog.Level
	Null     sql.NullString
	Any      any
}

// The file has what release 0.7 records and writes with Go 1.26.
func TestKindsAndRowsAreTheSameWithEveryGoRelease(t *testing.T) {
	row := standardRow{
		Text: "<é\u2028\ufffd\b\x7f>", Quoted: "null", Floats: []float64{1e21, 1e-7, 0.1}, Small: 0.1,
		Blob: []byte{0xff}, Array: [2]byte{1, 2}, At: noon, Duration: time.Second,
		Raw: json.RawMessage(`{"b":1.0,"a":"\u00e9"}`), Wrapped: coded[json.RawMessage]{[]byte("1")},
		Number: "1.50", Big: big.NewInt(7), IP: net.ParseIP("192.0.2.1"),
		Levels: map[netip.Addr]slog.Level{netip.MustParseAddr("192.0.2.1"): slog.LevelWarn},
		Null:   sql.NullString{String: "a", Valid: true}, Any: []any{0.5, "a"},
	}
	var got strings.Builder
	for _, f := range formats {
		data := mustMarshal(t, f, row)
		requireReads(t, f, data, row)
		c := newCodec(reflect.TypeOf(row), f)
		fmt.Fprintf(&got, "%s %s %+q\n", f, c.Class(), data)
		for _, k := range c.Kinds() {
			fmt.Fprintf(&got, "%s: %s\n", k.Stored, k.Kind)
		}
		kinds := newCodec(reflect.TypeFor[vast[standardRow]](), f).Kinds()
		fmt.Fprintln(&got, kinds[len(kinds)-1].Kind)
	}
	want, err := os.ReadFile("testdata/standard.golden")
	require.NoError(t, err)
	require.Equal(t, string(want), got.String())
}

// label keeps its text private.
type label struct{ text []byte }

func (l label) MarshalText() ([]byte, error) { return l.text, nil }
func (l *label) UnmarshalText(b []byte) error {
	l.text = append(l.text, b...)
	return nil
}

type quotedBox[T any] struct {
	V T `json:",string"`
}

func TestInvalidUTF8IsRefusedWhereJSONWouldReplaceIt(t *testing.T) {
	shapes := func(s string) map[format][]any {
		viaMethods := []any{
			boxed(viaJSON[string]{s}), boxed(coded[[]string]{[]string{s, "\ufffd"}}), boxed(option[string]{s}),
			boxed(viaJSON[map[string]int]{map[string]int{s: 1}}), boxed(viaJSON[any]{boxed([]string{s})}),
		}
		return map[format][]any{msgpackFormat: viaMethods, jsonFormat: append([]any{
			boxed(s), boxed(&s), boxed([]string{s}), boxed(map[string]int{s: 1}), boxed[any](s),
			quotedBox[string]{s}, boxed(label{[]byte(s)}),
		}, viaMethods...)}
	}
	for _, f := range formats {
		for _, value := range shapes("caf\xc3")[f] {
			_, err := marshal(f, value)
			require.ErrorContains(t, err, "field V", "%s %#v", f, value)
		}
		for _, value := range shapes("caf\ufffd")[f] {
			requireLibraryBytes(t, f, value)
		}
	}
}

func TestAnInterfaceThatPointsToItselfIsRefused(t *testing.T) {
	var first, second any
	first = &second
	second = new(&first)
	cycle := map[string]any{}
	cycle["a"] = cycle
	for _, f := range formats {
		for _, held := range []any{first, []any{1, first}, map[int]any{1: first}, new(boxed(&first)), cycle} {
			_, err := marshal(f, boxed(held))
			require.ErrorContains(t, err, "field V", "%s %T", f, held)
		}
		shared := new(any(new(any("a"))))
		mustMarshal(t, f, []any{shared, shared})
		mustMarshal(t, f, struct {
			V       any
			Skipped any `json:"-" msgpack:"-"`
		}{1, first})
	}
}

// appended has only a method that Go 1.26 ignores.
type appended int

func (appended) AppendText(b []byte) ([]byte, error) { return append(b, "text"...), nil }

func TestWhatGoReleasesEncodeDifferentlyReadsBackOrIsRefused(t *testing.T) {
	type numbered struct {
		json.Number
		N int
	}
	type colliding struct {
		ID    int
		Inner Base `json:",embed"`
	}
	for _, value := range []any{
		boxed(appended(1)), map[appended]int{1: 1}, numbered{"1", 2}, colliding{1, Base{2}}, map[float64]int{0.5: 1},
		quotedBox[*string]{new("null")}, quotedBox[string]{"null"}, quotedBox[[]int]{[]int{1}},
		quotedBox[time.Time]{noon}, quotedBox[time.Duration]{1},
	} {
		if data, err := marshal(jsonFormat, value); err == nil {
			requireReads(t, jsonFormat, data, value)
		}
	}
	require.Error(t, unmarshal(jsonFormat, []byte(`"text"`), new(json.Number)))
}

// requireUpdate checks that an update of a JSON row reads back, and keeps a field that only another program knows.
func requireUpdate[T any](t *testing.T, stored []byte, updated T) {
	t.Helper()
	stored = append([]byte(`{"Added":7,`), stored[1:]...)
	merged, err := JSON(reflect.TypeFor[T]()).KeepUnknown(stored, mustMarshal(t, jsonFormat, updated), nil)
	require.NoError(t, err)
	requireReads(t, jsonFormat, merged, updated)
	requireReads(t, jsonFormat, merged, struct{ Added int }{7})
}

func TestAFieldIsReadUnderTheNameThatAnyGoReleaseWrites(t *testing.T) {
	type reading struct {
		Celsius int `json:"°C,omitempty"`
		Owner   int `json:"user's,omitempty"`
	}
	for _, stored := range []string{`{"Celsius":1,"Owner":2}`, `{"°C":1,"user":2}`} {
		requireReads(t, jsonFormat, []byte("["+stored+"]"), []reading{{1, 2}})
		requireUpdate(t, []byte(stored), reading{})
		requireUpdate(t, []byte(stored), reading{3, 4})
	}
}

func TestAFieldWithTheEmbedOptionCanBeCleared(t *testing.T) {
	type row struct {
		Inner optional[int] `json:",embed"`
	}
	requireUpdate(t, mustMarshal(t, jsonFormat, row{optional[int]{1}}), row{})
}

// cleaned replaces invalid UTF-8 itself.
type cleaned struct{ text string }

func (c cleaned) MarshalText() ([]byte, error) {
	return []byte(strings.ToValidUTF8(c.text, "\ufffd")), nil
}
func (c *cleaned) UnmarshalText(b []byte) error {
	c.text = string(b)
	return nil
}

type signedBody struct {
	Hash []byte
	Body json.RawMessage
}

func (s signedBody) MarshalJSON() ([]byte, error) { return json.Marshal([]any{s.Hash, s.Body}) }

func TestInvalidUTF8IsAcceptedWhereRelease07AcceptsIt(t *testing.T) {
	const s = "caf\xc3"
	for _, f := range formats {
		for _, value := range []any{
			boxed(cleaned{s}), boxed(cleaned{`a "` + s + `"`}), boxed[any](cleaned{s}), byItsMethods[lower]{s},
			boxed[any](signedBody{[]byte{0xff}, []byte(`"\ufffd"`)}),
			byItsMethods[email]{s}, byItsMethods[any]{email(s)},
			boxed[any](label{[]byte(s)}), boxed[any](quotedBox[string]{s}),
		} {
			mustMarshal(t, f, value)
		}
	}
}

// attached stores only its text, and gets a second copy of it when it is read.
type attached struct {
	text, source string
	shared       *map[int]string
}

func (a attached) MarshalText() ([]byte, error) { return json.Marshal(a.text) }
func (a *attached) UnmarshalText(b []byte) error {
	a.source = string(b)
	return json.Unmarshal(b, &a.text)
}

func TestSharedDataIsNotSearchedForInvalidUTF8(t *testing.T) {
	for _, f := range formats {
		mustMarshal(t, f, boxed(attached{text: "\ufffd", shared: &map[int]string{1: "\xff"}}))
	}
}

func requireMerges[T any](t *testing.T, stored string, updated T, want string) {
	t.Helper()
	merged, err := JSON(reflect.TypeFor[T]()).KeepUnknown([]byte(stored), mustMarshal(t, jsonFormat, updated), nil)
	require.NoError(t, err)
	require.Contains(t, string(merged), want)
	requireReads(t, jsonFormat, merged, updated)
}

func TestAFieldWithTheEmbedOptionIsReadInBothShapes(t *testing.T) {
	type inner struct {
		A   int  `json:",omitzero"`
		Sub Base `json:",omitzero"`
	}
	type row struct {
		In inner `json:",embed,omitzero"`
		Z  Base  `json:",omitzero"`
	}
	for _, stored := range []string{
		`{"In":{"A":1,"Sub":{"ID":2,"New":5}}}`, `{"A":1,"Sub":{"ID":2,"New":5}}`,
		`{"A":1,"In":{"Sub":{"ID":2},"New":5}}`, `{"A":1,"Sub":{"ID":2},"Z":{"New":5}}`,
	} {
		requireReads(t, jsonFormat, []byte("["+stored+"]"), []row{{In: inner{1, Base{2}}}})
		for _, updated := range []row{{}, {In: inner{A: 3}}, {In: inner{3, Base{4}}}} {
			requireUpdate(t, []byte(stored), updated)
			requireMerges(t, stored, updated, `"New":5`)
		}
	}
	type open struct {
		Rest map[string]any `json:",embed"`
		V    *optional[int] `json:",embed"`
	}
	for _, stored := range []string{`{"Rest":{"a":"b"},"V":{"V":1}}`, `{"a":"b","V":1}`} {
		requireReads(t, jsonFormat, []byte(stored), open{map[string]any{"a": "b"}, &optional[int]{1}})
		requireMerges(t, stored, open{Rest: map[string]any{"c": "d"}}, `"c":"d"`)
	}
	ambiguous := open{Rest: map[string]any{"Rest": map[string]any{"a": "b"}}}
	requireReads(t, jsonFormat, mustMarshal(t, jsonFormat, ambiguous), ambiguous)
}

func TestASecondNameIsUsedOnlyIfTheFirstIsAbsent(t *testing.T) {
	type row struct {
		Owner int `json:"user's,omitempty"`
	}
	for _, stored := range []string{`{"Owner":1,"user":9}`, `{"user":9,"Owner":1}`} {
		requireReads(t, jsonFormat, []byte(stored), row{1})
		requireMerges(t, stored, row{3}, `"user":9`)
		requireMerges(t, stored, row{}, `"user":9`)
	}
}

type byAddress struct{ V any }

func (*byAddress) MarshalJSON() ([]byte, error) { return []byte("1"), nil }

func TestALoopIsRefusedIfJSONSkipsTheMethodThatHidesIt(t *testing.T) {
	var loop any
	loop = &loop
	for _, held := range []any{byAddress{loop}, [1]byAddress{{loop}}, map[int]byAddress{1: {loop}}} {
		_, err := marshal(jsonFormat, boxed(held))
		require.ErrorIs(t, err, errCycle)
	}
	mustMarshal(t, jsonFormat, boxed[any](&byAddress{loop}))
}

func TestTheSearchForCyclesAllocatesNothingForDecodedJSON(t *testing.T) {
	var row any = boxed(map[string]any{"a": map[string]any{"b": []any{1.0, "c"}}})
	require.Zero(t, testing.AllocsPerRun(10, func() { holdsCycle(row, maxJSONDepth) }))
}
