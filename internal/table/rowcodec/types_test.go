package rowcodec

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"math/big"
	"reflect"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/vmihailenco/msgpack/v5"

	"github.com/ledgerkv/ledgerkv/internal/base/msgpackscan"
)

var (
	formats = []format{msgpackFormat, jsonFormat}
	noon    = time.Date(2026, 3, 1, 12, 0, 0, 5, time.UTC)
)

func pointerTo(value any) any { return copyOf(reflect.ValueOf(value)).Addr().Interface() }

func newLike(value any) any { return reflect.New(reflect.TypeOf(value)).Interface() }

func marshal(f format, value any) ([]byte, error) {
	return newCodec(reflect.TypeOf(value), f).Marshal(pointerTo(value))
}

func unmarshal(f format, data []byte, pointer any) error {
	_, err := newCodec(reflect.TypeOf(pointer).Elem(), f).Unmarshal(data, pointer)
	return err
}

func mustMarshal(t testing.TB, f format, value any) []byte {
	t.Helper()
	data, err := marshal(f, value)
	require.NoError(t, err, "%s %#v", f, value)
	return data
}

func requireReads(t *testing.T, f format, data []byte, want any) {
	t.Helper()
	got := newLike(want)
	require.NoError(t, unmarshal(f, data, got), "%s %T", f, want)
	require.Equal(t, pointerTo(want), got, "%s", f)
}

// libraryMarshal and libraryUnmarshal are the codecs of release 0.3.
func libraryMarshal(f format, pointer any) (_ []byte, err error) {
	defer catchPanic(&err)
	if f == jsonFormat {
		return json.Marshal(pointer)
	}
	var out bytes.Buffer
	encoder := msgpack.GetEncoder()
	defer msgpack.PutEncoder(encoder)
	encoder.Reset(&out)
	encoder.UseCompactInts(true)
	if err := encoder.Encode(pointer); err != nil {
		return nil, err
	}
	return out.Bytes(), msgpackscan.Check(out.Bytes())
}

func libraryUnmarshal(f format, data []byte, pointer any) (err error) {
	defer catchPanic(&err)
	if f == jsonFormat {
		return json.Unmarshal(data, pointer)
	}
	if err := msgpackscan.Check(data); err != nil {
		return err
	}
	return msgpack.Unmarshal(data, pointer)
}

type box[T any] struct{ V T }

func boxed[T any](v T) box[T] { return box[T]{v} }

type optional[T any] struct {
	V T `msgpack:",omitempty" json:",omitzero"`
}

type (
	Date    time.Time
	Base    struct{ ID int }
	base    struct{ ID int }
	Secret  struct{ n int }
	Stamp   struct{ time.Time }
	Link    struct{ Next *Link }
	Payment struct {
		time.Time
		Cents int
	}
	Shadowed struct {
		Base
		ID int
	}
	Tuple struct {
		_msgpack struct{} `msgpack:",as_array"`
		A        int
		B        string
	}
	Sparse struct {
		_msgpack struct{} `msgpack:",omitempty"`
		A        int
		B        []int
	}
)

type Money struct{ cents int }

func (m Money) MarshalJSON() ([]byte, error)  { return json.Marshal(m.cents) }
func (m *Money) UnmarshalJSON(b []byte) error { return json.Unmarshal(b, &m.cents) }

type Price struct {
	Unit  string
	cents int
}

func (p Price) MarshalJSON() ([]byte, error)  { return json.Marshal([]any{p.Unit, p.cents}) }
func (p *Price) UnmarshalJSON(b []byte) error { return json.Unmarshal(b, &[]any{&p.Unit, &p.cents}) }

// UUID has the shape of github.com/google/uuid.UUID.
type UUID [16]byte

func (u UUID) MarshalBinary() ([]byte, error) { return u[:], nil }
func (u UUID) MarshalText() ([]byte, error)   { return hex.AppendEncode(nil, u[:]), nil }

func (u *UUID) UnmarshalBinary(b []byte) error {
	copy(u[:], b)
	return nil
}

func (u *UUID) UnmarshalText(b []byte) error {
	_, err := hex.Decode(u[:], b)
	return err
}

// Decimal has the shape of github.com/shopspring/decimal.Decimal. Its zero value reads back in another form.
type Decimal struct {
	value *big.Int
	exp   int32
}

func (d Decimal) MarshalText() ([]byte, error) {
	if d.value == nil {
		d.value = new(big.Int)
	}
	return fmt.Append(nil, d.value, d.exp), nil
}

func (d *Decimal) UnmarshalText(b []byte) error {
	d.value = new(big.Int)
	_, err := fmt.Sscan(string(b), d.value, &d.exp)
	return err
}

// Event has methods that take precedence over the inherited ones.
type Event[T any] struct {
	time.Time
	V T
}

func (e Event[T]) EncodeMsgpack(enc *msgpack.Encoder) error { return enc.Encode([]any{e.Time, e.V}) }

func (e *Event[T]) DecodeMsgpack(dec *msgpack.Decoder) error {
	if _, err := dec.DecodeArrayLen(); err != nil {
		return err
	}
	return dec.DecodeMulti(&e.Time, &e.V)
}

// Sample overrides the inherited methods of the same names.
type Sample[T any] struct {
	time.Time
	V T
}

func (s Sample[T]) MarshalBinary() ([]byte, error)  { return json.Marshal([]any{s.Time, s.V}) }
func (s *Sample[T]) UnmarshalBinary(b []byte) error { return json.Unmarshal(b, &[]any{&s.Time, &s.V}) }

// Receipt does so without a type parameter.
type Receipt Payment

func (r Receipt) MarshalBinary() ([]byte, error) { return json.Marshal([]any{r.Time, r.Cents}) }
func (r *Receipt) UnmarshalBinary(b []byte) error {
	return json.Unmarshal(b, &[]any{&r.Time, &r.Cents})
}

// Dated is generic and inherits its methods.
type Dated[T any] Sample[T]

// Mapped has methods that write a map.
type Mapped struct{ ID int }

func (m Mapped) MarshalMsgpack() ([]byte, error)  { return msgpack.Marshal(Base(m)) }
func (m *Mapped) UnmarshalMsgpack(b []byte) error { return msgpack.Unmarshal(b, (*Base)(m)) }
func (m *Mapped) UnmarshalJSON(b []byte) error    { return json.Unmarshal(b, (*Base)(m)) }

type Redacted string

func (Redacted) MarshalText() ([]byte, error) { return []byte("***"), nil }

type Forgetful struct{ Lost int }

func (Forgetful) MarshalText() ([]byte, error) { return []byte("x"), nil }
func (*Forgetful) UnmarshalText([]byte) error  { return nil }

type (
	Registered struct{ n int }
	Level      int
	Extension  struct{ b byte }
)

func init() {
	msgpack.Register(Registered{},
		func(e *msgpack.Encoder, v reflect.Value) error { return e.Encode(v.Interface().(Registered).n) },
		func(d *msgpack.Decoder, v reflect.Value) error {
			return d.Decode(&v.Addr().Interface().(*Registered).n)
		})
	msgpack.Register(Level(0),
		func(e *msgpack.Encoder, v reflect.Value) error { return e.EncodeInt64(v.Int()) }, nil)
	msgpack.RegisterExtEncoder(7, (*Extension)(nil), func(_ *msgpack.Encoder, v reflect.Value) ([]byte, error) {
		return []byte{v.Interface().(*Extension).b}, nil
	})
	msgpack.RegisterExtDecoder(7, (*Extension)(nil), func(d *msgpack.Decoder, v reflect.Value, _ int) error {
		var b [1]byte
		err := d.ReadFull(b[:])
		v.Interface().(*Extension).b = b[0]
		return err
	})
}

func (l Level) String() string { return strconv.Itoa(int(l)) }
