package rowcodec

import (
	"bytes"
	"encoding/json"
	"log"
	"math"
	"reflect"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

type (
	byValue[T any] struct {
		V T `table:"store=value"`
	}
	byItsMethods[T any] struct {
		V T `table:"id,store=methods"`
	}
	besideToken[T any] struct {
		V     T
		Token token `table:"store=value"`
	}
)

func itself[T any](v T) byValue[T] { return byValue[T]{v} }

// storedText is what an interface gets for the result of a MarshalText method.
func storedText(f format, text string) any {
	if f == jsonFormat {
		return text
	}
	return []byte(text)
}

// lowerOut has only a marshaling method, with a pointer receiver. lowerIn has only an unmarshaling method.
type (
	lowerOut string
	lowerIn  string
)

func (l *lowerOut) MarshalText() ([]byte, error) { return lower(*l).MarshalText() }
func (l *lowerIn) UnmarshalText(b []byte) error  { return (*email)(l).UnmarshalText(b) }

// fee is a whole number of cents in JSON.
type fee float64

func (f fee) MarshalJSON() ([]byte, error) { return json.Marshal(int64(math.Round(float64(f) * 100))) }
func (f *fee) UnmarshalJSON(b []byte) error {
	n, err := strconv.Atoi(string(b))
	*f = fee(n) / 100
	return err
}

type hiddenSalary float64

func (hiddenSalary) MarshalJSON() ([]byte, error) { return []byte("0"), nil }
func (*hiddenSalary) UnmarshalJSON([]byte) error  { return nil }

// requireBecomes checks a field on its own, and beside one that needs the second attempt.
func requireBecomes[T any](t *testing.T, f format, written, read T) {
	t.Helper()
	requireReads(t, f, mustMarshal(t, f, boxed(written)), boxed(read))
	requireReads(t, f, mustMarshal(t, f, besideToken[T]{written, "a"}), besideToken[T]{read, "a"})
}

// requireTaggedBecomes is requireBecomes for a field that is tagged store=methods.
func requireTaggedBecomes[T any](t *testing.T, f format, written, read T) {
	t.Helper()
	requireBecomes(t, f, byItsMethods[T]{written}, byItsMethods[T]{read})
}

func TestATaggedStringAlwaysGetsItsNormalForm(t *testing.T) {
	for _, f := range formats {
		requireTaggedBecomes(t, f, inPlaces(lower("A")), inPlaces(lower("a")))
		requireTaggedBecomes(t, f, inPlaces(email(" A")), inPlaces(email("a")))
		requireTaggedBecomes(t, f, map[int]lowerOut{1: " A"}, map[int]lowerOut{1: "a"})
		requireTaggedBecomes(t, f, map[lowerIn]lowerIn{"A": "B"}, map[lowerIn]lowerIn{"a": "b"})
	}
}

// These have no unmarshaling method.
type (
	shouted  string
	labeled  string
	digested string
)

func (s shouted) MarshalText() ([]byte, error)  { return bytes.ToUpper([]byte(s)), nil }
func (d digested) MarshalText() ([]byte, error) { return password(d).MarshalText() }
func (l labeled) MarshalText() ([]byte, error) {
	return []byte("#" + strings.TrimPrefix(string(l), "#")), nil
}

func TestATagChoosesBetweenAValueAndItsDisplayForm(t *testing.T) {
	for _, f := range formats {
		for _, value := range []any{
			itself(shouted("é")), itself(inPlaces(shouted("due"))), itself(inPlaces(labeled("7"))),
			itself(inPlaces(labeled(""))), itself(map[shouted]lowerOut{"a": "B"}),
		} {
			requireReads(t, f, mustMarshal(t, f, value), value)
		}
		requireBecomes(t, f, itself[any](shouted("due")), itself[any]("due"))
		requireBecomes(t, f, byItsMethods[shouted]{"due"}, byItsMethods[shouted]{"DUE"})
		requireTaggedBecomes[any](t, f, shouted("due"), storedText(f, "DUE"))
		requireTaggedBecomes(t, f, viaJSON[shouted]{"due"}, viaJSON[shouted]{"DUE"})
	}
}

func TestATaggedHashWithoutAnUnmarshalingMethodIsStored(t *testing.T) {
	for _, f := range formats {
		for _, value := range []digested{"hunter2", "7", ""} {
			requireLibraryBytes(t, f, byItsMethods[digested]{value})
		}
	}
}

func TestJSONDoesNotSkipTheMethodsThatATagAsksFor(t *testing.T) {
	requireTaggedBecomes[any](t, jsonFormat, lowerOut("A"), "a")
	requireTaggedBecomes(t, jsonFormat, map[card]int{"*2": 1}, map[card]int{"*2": 1})
	_, err := marshal(jsonFormat, byItsMethods[map[card]int]{map[card]int{"4111": 1}})
	require.ErrorContains(t, err, "field V: JSON writes a map's string keys without their methods")
	require.NotContains(t, err.Error(), "4111")
}

func TestAFloatIsRoundedOnlyIfItCannotBeStoredItself(t *testing.T) {
	requireBecomes(t, jsonFormat, []fee{3.301, 0.001}, []fee{3.3, 0})
	for _, f := range formats {
		requireBecomes(t, f, rounded(0.26), 0.26)
		requireBecomes(t, f, viaJSON[rounded]{0.26}, viaJSON[rounded]{0.3})
	}
	for _, value := range []any{boxed(hiddenSalary(7)), boxed(fee(math.NaN())), byValue[fee]{3.301}} {
		_, err := marshal(jsonFormat, value)
		require.ErrorContains(t, err, "store=methods", "%#v", value)
	}
}

func TestATagChoosesWhatIsStored(t *testing.T) {
	type Content struct {
		Card  *card
		Names []lower
		Price map[int]rounded
		Inner byValue[card]
	}
	type embedding struct {
		Content `table:"store=methods"`
	}
	written := Content{new(card("12")), []lower{"A"}, map[int]rounded{1: 0.26}, byValue[card]{"34"}}
	changed := Content{new(card("*2")), []lower{"a"}, map[int]rounded{1: 0.3}, byValue[card]{"34"}}
	for _, f := range formats {
		requireBecomes(t, f, byValue[Content]{written}, byValue[Content]{written})
		requireBecomes(t, f, byItsMethods[Content]{written}, byItsMethods[Content]{changed})
		requireBecomes(t, f, embedding{written}, embedding{changed})
		requireBecomes(t, f, byValue[any]{[]lower{"A"}}, byValue[any]{[]any{"A"}})
		requireLibraryBytes(t, f, byItsMethods[any]{[]card{"12"}})
		requireLibraryBytes(t, f, byItsMethods[viaJSON[card]]{viaJSON[card]{"12"}})

		// A row reads the same with any tag.
		row := mustMarshal(t, f, byValue[Content]{written})
		requireReads(t, f, row, boxed(written))
		requireReads(t, f, row, byItsMethods[Content]{written})
		requireReads(t, f, mustMarshal(t, f, byItsMethods[Content]{written}), byValue[Content]{changed})
	}
	requireBecomes(t, msgpackFormat, byValue[email]{"A"}, byValue[email]{"A"})
}

func TestATagLeavesTheRecordedKinds(t *testing.T) {
	type before struct{ Next *before }
	type after struct {
		Next *after `table:"store=value"`
	}
	require.Equal(t, Msgpack(reflect.TypeFor[before]()).Kinds(), Msgpack(reflect.TypeFor[after]()).Kinds())
}

// watchedCard records the values that its method gets in watched.
type watchedCard string

var watched map[watchedCard]bool

func (c watchedCard) MarshalText() ([]byte, error) {
	watched[c] = true
	return card(c).MarshalText()
}

func TestATagEndsTheProbing(t *testing.T) {
	watched = map[watchedCard]bool{}
	for _, f := range formats {
		mustMarshal(t, f, byValue[watchedCard]{"12"})
		mustMarshal(t, f, byItsMethods[watchedCard]{"12"})
	}
	require.Equal(t, map[watchedCard]bool{"12": true, "*2": true}, watched)
}

func TestAnUntaggedRoundedFloatIsReportedOnceWithoutItsValue(t *testing.T) {
	type payment struct {
		Wallet map[string]struct{ Open rounded }
		Price  rounded
		Email  email
		Whole  card `table:"store=value"`
		Masked card `table:"store=methods"`
	}
	var out bytes.Buffer
	defer log.SetOutput(log.Writer())
	log.SetOutput(&out)
	warned.Clear()
	for _, f := range formats {
		mustMarshal(t, f, payment{Email: "ann", Whole: "secret", Masked: "secret"})
	}
	require.Empty(t, out.String())
	for _, f := range formats {
		mustMarshal(t, f, payment{Price: 0.26})
		mustMarshal(t, f, payment{Wallet: map[string]struct{ Open rounded }{"secret": {0.26}}})
	}
	require.Equal(t, 2, strings.Count(out.String(), "WARN"))
	require.Contains(t, out.String(), "type=rowcodec.payment field=Price")
	require.Contains(t, out.String(), "field=Wallet.Open")
	require.NotContains(t, out.String(), "secret")
}

// rehashed is hashed again by each put.
type rehashed string

func (r rehashed) MarshalText() ([]byte, error) { return password("x" + r).MarshalText() }

func TestATaggedStringThatEachPutWouldChangeAgainIsRefused(t *testing.T) {
	for _, f := range formats {
		_, err := marshal(f, byItsMethods[rehashed]{"hunter2"})
		require.ErrorContains(t, err, "change what they have written")
		require.NotContains(t, err.Error(), "hunter2")
	}
}
