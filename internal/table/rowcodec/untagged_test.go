package rowcodec

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var errNoDigits = errors.New("expected digits")

// checkedCard can't read its masked form, nor the empty string.
type checkedCard string

func (c checkedCard) MarshalText() ([]byte, error) { return card(c).MarshalText() }
func (c *checkedCard) UnmarshalText(b []byte) error {
	if len(b) == 0 || b[0] == '*' {
		return fmt.Errorf("%w, found %q", errNoDigits, b)
	}
	*c = checkedCard(b)
	return nil
}

// caseless comes back in lower case, which it takes for equal.
type caseless string

func (c caseless) MarshalText() ([]byte, error) { return lower(c).MarshalText() }
func (c caseless) Equal(d caseless) bool        { return strings.EqualFold(string(c), string(d)) }

// envelope stores its card without calling the card's methods.
type envelope struct{ Card card }

func (e envelope) MarshalText() ([]byte, error)  { return []byte(e.Card), nil }
func (e *envelope) UnmarshalText(b []byte) error { return e.Card.UnmarshalText(b) }

func TestAnUntaggedStringThatItsMethodsChangeIsRefused(t *testing.T) {
	const s = "Secret 4111"
	for _, f := range formats {
		for _, value := range []any{
			boxed(token(s)), boxed(card(s)), boxed(checkedCard(s)), boxed(Redacted(s)), boxed(password(s)),
			boxed(digested(s)), boxed(slowHash(s)), boxed(encrypted(s)), boxed(salted(s)), boxed(lower(s)),
			boxed(email(s)), boxed(lowerOut(s)), boxed(lowerIn(s)), boxed(shouted(s)), boxed(labeled(s)),
			boxed(state(s)), boxed(severity(s)),

			boxed(new(card(s))), boxed([]card{"", s}), boxed([1]card{s}), boxed(boxed(card(s))), boxed(bearer{s}),
			boxed(map[card]int{s: 1}), boxed(map[string]lowerOut{s: s}), boxed(map[lower]int{s: 1, "secret 4111": 2}),
			boxed[any](card(s)), boxed[any](lowerOut(s)), boxed(map[string]any{s: []any{new(card(s))}}),
			boxed(viaJSON[card]{s}), boxed(viaJSON[shouted]{s}), boxed[any](viaJSON[token]{s}),
			besideToken[card]{s, "a"},
		} {
			_, err := marshal(f, value)
			for _, want := range []string{"field V", `table:"store=methods"`, `table:"store=value"`} {
				require.ErrorContains(t, err, want, "%s %#v", f, value)
			}
			require.NotContains(t, err.Error(), "4111")
			require.NotContains(t, err.Error(), "**")
		}
		_, err := marshal(f, boxed(checkedCard(s)))
		require.ErrorIs(t, err, errNoDigits)
		_, err = marshal(f, []card{s})
		require.ErrorContains(t, err, "keep it in a struct's field")
	}
}

func TestAnUntaggedStringThatComesBackEqualIsStored(t *testing.T) {
	type sparse struct {
		Omitted token `msgpack:",omitempty" json:",omitempty"`
		Skipped token `msgpack:"-" json:"-"`
		private token
	}
	for _, f := range formats {
		for _, value := range []any{
			inPlaces(card("*2")), inPlaces(email("a")), inPlaces(encrypted("a")), boxed(salted("a")),
			boxed(checkedCard("")), boxed((*token)(nil)), boxed(envelope{"12"}), sparse{},
		} {
			requireReads(t, f, mustMarshal(t, f, value), value)
		}
		requireBecomes(t, f, caseless("A"), "a")
		requireBecomes(t, f, sparse{Skipped: "a", private: "a"}, sparse{})
	}
}

func TestUntaggedStringsOfRelease011ReadAsBefore(t *testing.T) {
	requireReads(t, jsonFormat, []byte(`{"V":"12"}`), boxed(card("12")))
	requireReads(t, msgpackFormat, []byte("\x81\xa1V\xa212"), boxed(card("12")))
	requireReads(t, msgpackFormat, []byte("\x81\xa1V\xc0"), boxed(token("")))

	verbatim := []byte("\x81\xa1V\xdb\x00\x00\x00\x04open")
	row := boxed(state("open"))
	requireReads(t, msgpackFormat, verbatim, row)
	indexed := Msgpack(reflect.TypeOf(row)).ForIndexes(verbatim, &row)
	require.Equal(t, new(boxed(state("unknown"))), indexed)
}

func TestAnUntaggedNumberOrBoolThatItsMethodsHideIsRefused(t *testing.T) {
	for _, f := range formats {
		for _, value := range []any{
			boxed(pin(4111)), boxed(level(4111)), boxed(hiddenFlag(true)), boxed([]*pin{new(pin(4111))}),
			boxed(map[level]int{4111: 1}), boxed[any](pin(4111)), boxed(viaJSON[level]{4111}),
			boxed(hiddenAmount(4111)), besideToken[pin]{4111, "a"},
		} {
			_, err := marshal(f, value)
			for _, want := range []string{"field V", `table:"store=methods"`, `table:"store=value"`} {
				require.ErrorContains(t, err, want, "%s %#v", f, value)
			}
			require.NotContains(t, err.Error(), "4111")
		}
		requireBecomes(t, f, pin(0), 0)
		requireReads(t, f, mustMarshal(t, f, itself(level(7))), boxed(level(7))) // as release 0.11 stored it
	}
}

type hiddenAmount float64

func (hiddenAmount) MarshalText() ([]byte, error) { return []byte("?"), nil }
func (*hiddenAmount) UnmarshalText([]byte) error  { return nil }
