package rowcodec

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/vmihailenco/msgpack/v5"
)

// amount is stored in whole units, and its encoding changes each time that it is read.
type amount struct{ cents, reads int }

func (a amount) Equal(b amount) bool { return a.cents == b.cents }
func (a amount) MarshalText() ([]byte, error) {
	return fmt.Append(nil, a.cents/100*100, a.reads+1), nil
}
func (a *amount) UnmarshalText(b []byte) error {
	_, err := fmt.Sscan(string(b), &a.cents, &a.reads)
	return err
}

// grade is an enum whose zero value has no name.
type grade int

func (g grade) MarshalText() ([]byte, error) { return []byte{"ABC"[g-1]}, nil }
func (g *grade) UnmarshalText(b []byte) error {
	*g = grade(strings.Index("ABC", string(b)) + 1)
	if *g == 0 {
		return errors.New("no such grade")
	}
	return nil
}

type textBase Base

func (t textBase) MarshalText() ([]byte, error)  { return json.Marshal(t.ID) }
func (t *textBase) UnmarshalText(b []byte) error { return json.Unmarshal(b, &t.ID) }

type digest [2]byte

func (d digest) MarshalText() ([]byte, error) { return hex.AppendEncode(nil, d[:]), nil }
func (d *digest) UnmarshalText(b []byte) error {
	_, err := hex.Decode(d[:], b)
	return err
}

// sealed is like an encrypted string whose key is missing.
type sealed string

func (s sealed) MarshalText() ([]byte, error) { return []byte(s), nil }
func (*sealed) UnmarshalText([]byte) error    { return errors.New("wrong key") }

// day stores only the date of its time.
type day struct{ At time.Time }

func (d day) MarshalText() ([]byte, error) { return d.At.AppendFormat(nil, time.DateOnly), nil }
func (d *day) UnmarshalText(b []byte) (err error) {
	d.At, err = time.Parse(time.DateOnly, string(b))
	return err
}

// level has one name for all values but 1.
type level int

func (l level) MarshalText() ([]byte, error) { return fmt.Append(nil, l == 1), nil }
func (l *level) UnmarshalText(b []byte) error {
	if string(b) == "true" {
		*l = 1
	}
	return nil
}

// option compares representations, as generic containers do.
type option[T any] struct{ value T }

func (o option[T]) Equal(p option[T]) bool        { return reflect.DeepEqual(o, p) }
func (o option[T]) MarshalText() ([]byte, error)  { return json.Marshal(&o.value) }
func (o *option[T]) UnmarshalText(b []byte) error { return json.Unmarshal(b, &o.value) }

// unordered writes its elements in another order each time, like a set.
type unordered struct{ elements []int }

func (u *unordered) MarshalJSON() ([]byte, error) {
	slices.Reverse(u.elements)
	return json.Marshal(u.elements)
}

type places[T comparable] struct {
	Field   T
	Pointer *T
	List    []T
	Map     map[string]T
	Count   int `json:",string"`
	At      time.Time
}

func inPlaces[T comparable](v T) places[T] {
	var zero T
	return places[T]{zero, &v, []T{v, zero}, map[string]T{"a": v, "b": zero}, 7, noon}
}

func TestEqualMethodDecides(t *testing.T) {
	for _, f := range formats {
		requireReads(t, f, mustMarshal(t, f, boxed(amount{cents: 200})), boxed(amount{200, 1}))
		_, err := marshal(f, boxed(amount{cents: 250}))
		require.ErrorContains(t, err, "Equal")
	}
}

// quote has an Equal method that sees the precision of its price, and the monotonic reading of its time.
type quote struct {
	price *big.Float
	at    time.Time
}

func (q quote) Equal(r quote) bool            { return reflect.DeepEqual(q, r) }
func (q quote) MarshalText() ([]byte, error)  { return json.Marshal([]any{q.price, q.at.UTC()}) }
func (q *quote) UnmarshalText(b []byte) error { return json.Unmarshal(b, &[]any{&q.price, &q.at}) }

func TestAnotherRepresentationOfTheSameContentIsAccepted(t *testing.T) {
	price := big.NewFloat(19.99)
	for _, f := range formats {
		for _, value := range []any{boxed(price), []big.Float{*price}, quote{price, time.Now()}} {
			requireLibraryBytes(t, f, value)
		}
		_, err := marshal(f, quote{price, noon.In(time.FixedZone("east", 3600))})
		require.ErrorContains(t, err, "Equal")
	}
}

func TestAGenericContainerIsComparedByWhatItHolds(t *testing.T) {
	now := time.Now()
	for _, f := range formats {
		var read option[time.Time]
		require.NoError(t, unmarshal(f, mustMarshal(t, f, option[time.Time]{now}), &read))
		require.True(t, now.Equal(read.value))
		mustMarshal(t, f, option[[]amount]{[]amount{{cents: 200}}})
		_, err := marshal(f, option[[]amount]{[]amount{{cents: 250}}})
		require.ErrorContains(t, err, "Equal")
	}
}

func TestZeroValuesThatTheirMethodsRefuseAreStored(t *testing.T) {
	for _, f := range formats {
		for _, value := range []any{grade(0), inPlaces(grade(2)), boxed(sealed(""))} {
			data := mustMarshal(t, f, value)
			requireReads(t, f, data, value)
			require.NoError(t, libraryUnmarshal(f, data, newLike(value)))
		}
		_, err := marshal(f, inPlaces(grade(9)))
		require.Error(t, err)
	}
}

func TestInterfacesReadBackAsTheLibrariesReturnThem(t *testing.T) {
	for f, encode := range map[format]func(any) ([]byte, error){msgpackFormat: msgpack.Marshal, jsonFormat: json.Marshal} {
		for _, held := range []any{
			int64(300), int32(1), int8(1), uint8(1), uint64(1), 300, time.Second, []int16{1}, boxed(int64(300)),
			&Base{1}, Tuple{A: 1}, Sparse{A: 1}, UUID{1}, map[UUID]Base{{1}: {2}}, lower("a"), big.NewInt(1),
			[]byte{1}, json.RawMessage(`{"a": 1}`), json.RawMessage("null"), Secret{}, Mapped{1}, grade(1),
			new([]int), new(map[string]int), new(*Base),
		} {
			value := map[string]any{"a": held}
			data, err := encode(value)
			require.NoError(t, err)
			var want map[string]any
			require.NoError(t, libraryUnmarshal(f, data, &want))
			requireReads(t, f, mustMarshal(t, f, value), want)
		}
		mustMarshal(t, f, boxed[any](inPlaces(1)))
	}
	data := mustMarshal(t, msgpackFormat, map[any]int{1: 1, int64(2): 2})
	requireReads(t, msgpackFormat, data, map[any]int{int8(1): 1, int64(2): 2})
}

func TestASetInAnInterfaceIsStoredIfItsMethodIsCalled(t *testing.T) {
	set := unordered{[]int{1, 2}}
	mustMarshal(t, jsonFormat, boxed[any](&set))
	_, err := marshal(jsonFormat, boxed[any](set))
	require.ErrorContains(t, err, "private fields")
}

func TestRowsFromBeforeATypeHadMethodsDecode(t *testing.T) {
	for _, f := range formats {
		for _, c := range [][2]any{
			{2, grade(2)}, {inPlaces(2), inPlaces(grade(2))}, {map[int]int{1: 9}, map[grade]grade{1: 9}},
			{inPlaces(Base{1}), inPlaces(textBase{1})}, {inPlaces([2]byte{1}), inPlaces(digest{1})},
		} {
			requireReads(t, f, mustMarshal(t, f, c[0]), c[1])
		}
		for _, c := range [][2]any{
			{"Z", grade(0)}, {1.5, grade(0)}, {grade(1), sealed("")}, {Base{1}, Decimal{}},
			{map[string]int{"Z": 1}, map[grade]int{}},
		} {
			require.Error(t, unmarshal(f, mustMarshal(t, f, c[0]), newLike(c[1])), "%s %v", f, c)
		}
		updated := map[grade]Base{1: {3}}
		merged, err := newCodec(reflect.TypeOf(updated), f).KeepUnknown(
			mustMarshal(t, f, map[int]item1{1: {1, 2}}), mustMarshal(t, f, updated), nil)
		require.NoError(t, err)
		requireReads(t, f, merged, map[grade]item1{1: {3, 2}})
	}
}

func TestMovingTimesKeepsTheEncoding(t *testing.T) {
	type row struct {
		West, UTC, Unset time.Time
		Stamp            Stamp
		Day              day
	}
	west := time.FixedZone("west", -5*3600)
	value := row{West: noon.In(west), UTC: noon, Stamp: Stamp{noon.In(west)}, Day: day{noon.Truncate(24 * time.Hour)}}
	for _, f := range formats {
		data := mustMarshal(t, f, value)
		var read row
		require.NoError(t, unmarshal(f, data, &read))
		newCodec(reflect.TypeOf(read), f).MoveTimes(&read, west)
		want := value
		if f == msgpackFormat {
			want.UTC = noon.In(west)
		}
		require.Equal(t, want, read, f)
		require.Equal(t, data, mustMarshal(t, f, read), f)
	}
}

func TestUnknownFieldsAreKeptBesideAValueStoredAsNull(t *testing.T) {
	type row[T any] struct {
		Unset grade
		Item  T
	}
	type newer struct{ ID, Added int }
	merged, err := Msgpack(reflect.TypeFor[row[checkedBase]]()).KeepUnknown(
		mustMarshal(t, msgpackFormat, row[newer]{Item: newer{1, 2}}),
		mustMarshal(t, msgpackFormat, row[checkedBase]{Item: checkedBase{3}}), nil)
	require.NoError(t, err)
	requireReads(t, msgpackFormat, merged, row[newer]{Item: newer{3, 2}})
}
