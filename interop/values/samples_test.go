package values

import (
	"bytes"
	"database/sql"
	"encoding/json"
	"fmt"
	"log/slog"
	"math"
	"math/big"
	"net"
	"net/netip"
	"net/url"
	"reflect"
	"regexp"
	"strings"
	"time"

	"github.com/Masterminds/semver/v3"
	"github.com/bits-and-blooms/bitset"
	"github.com/cockroachdb/apd/v3"
	"github.com/golang-sql/civil"
	"github.com/google/uuid"
	"github.com/oklog/ulid/v2"
	"github.com/rs/xid"
	"github.com/samber/mo"
	"github.com/segmentio/ksuid"
	"github.com/shopspring/decimal"
	"github.com/vmihailenco/msgpack/v5"
	"golang.org/x/text/language"
	"gopkg.in/guregu/null.v4"
)

// sample is a slice of values of one type, and what equal means to the users of that type.
type sample struct {
	values reflect.Value
	equal  func(a, b any) bool
	// tag is that of the field which holds a value.
	tag reflect.StructTag
}

// of returns a sample of the zero value and the given ones.
func of[T any](equal func(a, b T) bool, values ...T) sample {
	return sample{values: reflect.ValueOf(append(make([]T, 1), values...)), equal: func(a, b any) bool {
		x, _ := a.(T) // A nil interface is the zero T.
		y, _ := b.(T)
		return equal(x, y)
	}}
}

// tagged is for strings that their methods change, which are refused without a tag.
func (s sample) tagged(tag reflect.StructTag) sample {
	s.tag = tag
	return s
}

func identical[T comparable](a, b T) bool { return a == b }

func printAlike[T any](a, b T) bool { return fmt.Sprint(a) == fmt.Sprint(b) }

// sameJSON compares what a service would send to its clients, whatever the order of keys.
func sameJSON[T any](a, b T) bool {
	content := func(v T) (content any) {
		decoder := json.NewDecoder(bytes.NewReader(must(json.Marshal(v))))
		decoder.UseNumber()
		if err := decoder.Decode(&content); err != nil {
			panic(err)
		}
		return content
	}
	return reflect.DeepEqual(content(a), content(b))
}

// sameContent is sameJSON, except that MessagePack returns bytes, or what a marshaling method wrote, as a []byte.
func sameContent(written, read any) bool {
	if written != nil {
		copied := reflect.New(reflect.TypeOf(written)) // Some methods have a pointer receiver.
		copied.Elem().Set(reflect.ValueOf(written))
		written = copied.Interface()
	}
	if _, ok := read.([]byte); ok {
		return bytes.Equal(must(msgpack.Marshal(written)), must(msgpack.Marshal(read)))
	}
	return sameJSON(written, read)
}

func sameDigits(a, b big.Float) bool { return a.Text('g', -1) == b.Text('g', -1) }

func sameOptionalTime(a, b mo.Option[time.Time]) bool {
	return a.IsSome() == b.IsSome() && a.OrEmpty().Equal(b.OrEmpty())
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// token hides its value from logs.
type token string

func (token) MarshalText() ([]byte, error) { return []byte("[hidden]"), nil }
func (t *token) UnmarshalText(text []byte) error {
	*t = token(text)
	return nil
}

// email is normalized when it is written and when it is read.
type email string

func (e email) MarshalText() ([]byte, error) { return bytes.ToLower([]byte(e)), nil }
func (e *email) UnmarshalText(text []byte) error {
	*e = email(bytes.ToLower(text))
	return nil
}

func sameEmail(a, b email) bool { return strings.EqualFold(string(a), string(b)) }

type address struct {
	Street string
	Number int64
}

var (
	noon  = time.Date(2026, 3, 1, 12, 0, 0, 5, time.UTC)
	east  = noon.In(time.FixedZone("east", 9*3600))
	huge  = new(big.Int).Exp(big.NewInt(-7), big.NewInt(181), nil)
	ones  = bytes.Repeat([]byte{0xff}, 20)
	price = decimal.New(1990, -2)
	id    = uuid.MustParse("f47ac10b-58cc-4372-a567-0e02b2c3d479")
)

var samples = []sample{
	of(time.Time.Equal, noon, east, time.Unix(0, 0), noon.AddDate(10_000, 0, 0), noon.In(time.FixedZone("", 3601))),
	of[token](identical, "secret", "[hidden]").tagged(`table:"store=value"`),
	of(sameEmail, "Ann@Example.com", "ann@example.com").tagged(`table:"store=methods"`),
	of(identical, time.Second, math.MinInt64),
	of(identical, slog.LevelWarn, slog.Level(-1000)),
	of(printAlike, 0.1, math.MaxFloat64, math.Inf(-1), math.NaN()),
	of(identical, "text", "\xff\x00", strings.Repeat("é", 1<<16)),
	of(func(a, b big.Int) bool { return a.Cmp(&b) == 0 }, *big.NewInt(7), *huge),
	of(func(a, b big.Rat) bool { return a.Cmp(&b) == 0 }, *big.NewRat(1, 3), *new(big.Rat).SetInt(huge)),
	of(sameDigits, *big.NewFloat(1.5), *big.NewFloat(0.1), *big.NewFloat(19.99), *big.NewFloat(-math.Pi * 1e300),
		*new(big.Float).SetPrec(24).SetFloat64(0.1), *new(big.Float).SetPrec(200).SetRat(big.NewRat(1999, 100)),
		*big.NewFloat(math.Inf(1)), *new(big.Float).SetPrec(200).SetRat(big.NewRat(1, 3))),
	of(net.IP.Equal, net.IP{192, 0, 2, 1}, net.IP(ones[:16]), net.IP{1}),
	of(printAlike, net.IPNet{IP: net.IP{192, 0, 2, 0}, Mask: net.CIDRMask(24, 32)}),
	of(printAlike, net.HardwareAddr{2, 0, 0, 0, 0, 1}, ones),
	of(identical, netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("2001:db8::1%eth0")),
	of(identical, netip.MustParsePrefix("192.0.2.0/24"), netip.MustParsePrefix("::/0")),
	of(identical, netip.MustParseAddrPort("192.0.2.1:80"), netip.MustParseAddrPort("[2001:db8::1]:65535")),
	of(func(a, b url.URL) bool { return a.String() == b.String() },
		*must(url.Parse("https://example.com/a?b=c")), *must(url.Parse("https://a:b@example.com/%2F?#%20"))),
	of(printAlike, url.Values{"a": {"b", "c"}}, url.Values{"": nil}),
	of(printAlike, regexp.MustCompile(`^a+$`), regexp.MustCompile("")),
	of(func(a, b json.RawMessage) bool { return len(a)+len(b) == 0 || sameJSON(a, b) },
		json.RawMessage(`{"a": [1, "<"]}`), json.RawMessage(huge.String())),
	of(sameJSON, json.Number("1.50"), json.Number(huge.String())),
	of(identical, sql.NullString{String: "a", Valid: true}, sql.NullString{String: "stale"}),
	of(identical, sql.Null[int64]{V: 1, Valid: true}, sql.Null[int64]{V: math.MinInt64, Valid: true}),
	of(func(a, b sql.NullTime) bool { return a.Valid == b.Valid && a.Time.Equal(b.Time) },
		sql.NullTime{Time: east, Valid: true}, sql.NullTime{Valid: true}),
	of(decimal.Decimal.Equal, price, decimal.Zero, decimal.NewFromBigInt(huge, -300), decimal.New(1, 300)),
	of(func(a, b decimal.NullDecimal) bool { return a.Valid == b.Valid && a.Decimal.Equal(b.Decimal) },
		decimal.NewNullDecimal(price), decimal.NullDecimal{Valid: true}, decimal.NullDecimal{Decimal: decimal.Zero}),
	of(func(a, b apd.Decimal) bool { return a.CmpTotal(&b) == 0 },
		*apd.New(1990, -2), *apd.New(math.MaxInt64, 9000), apd.Decimal{Form: apd.NaN}),
	of(identical, id, uuid.Max),
	of(identical, uuid.NullUUID{UUID: id, Valid: true}, uuid.NullUUID{Valid: true}),
	of(identical, ulid.ULID(id), ulid.ULID(ones)),
	of(identical, xid.ID(id[:]), xid.ID(ones)),
	of(identical, ksuid.KSUID{1, 2, 3}, ksuid.Max),
	of(printAlike, *semver.MustParse("v1.2"), *semver.New(math.MaxUint64, 0, 0, "rc.1", "build")),
	of(identical, civil.DateOf(noon), civil.Date{Year: 9999, Month: 12, Day: 31}, civil.Date{Month: 13}),
	of(identical, civil.TimeOf(noon), civil.Time{Hour: 25}),
	of(identical, civil.DateTimeOf(noon), civil.DateTime{Time: civil.TimeOf(noon)}),
	of(null.String.Equal, null.StringFrom("a"), null.StringFrom(""), null.NewString("stale", false)),
	of(null.Int.Equal, null.IntFrom(0), null.IntFrom(math.MinInt64)),
	of(null.Time.Equal, null.TimeFrom(east), null.TimeFrom(time.Time{})),
	of(sameJSON, mo.Some(price), mo.Some(decimal.Decimal{})),
	of(sameJSON, mo.Some(big.NewFloat(19.99))),
	of(sameOptionalTime, mo.Some(east), mo.Some(time.Now())),
	of(printAlike, language.BritishEnglish, language.MustParse("zh-Hant-TW-u-co-stroke-x-private")),
	of(func(a, b bitset.BitSet) bool { return a.Equal(&b) }, *bitset.New(8).Set(3), *bitset.New(0).Set(10_000)),
	of[any](sameContent, int64(300), uint64(math.MaxUint64), noon,
		address{"Storgata", 1}, []byte{1}, map[int]int{1: 2},
		[]*address{nil, {Number: 1<<53 + 1}}, map[string]any{"to": address{}, "at": noon}, sql.NullString{},
		json.RawMessage(`{"a": 1}`), null.StringFrom("a"), null.Int{}, price, id, huge, *big.NewInt(1), civil.Date{}),
}
