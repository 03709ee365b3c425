package rowcodec

import (
	"bytes"
	"encoding/json"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

type token string

func (token) MarshalText() ([]byte, error) { return []byte("[hidden]"), nil }
func (t *token) UnmarshalText(b []byte) error {
	*t = token(b)
	return nil
}

type email string

func (e email) MarshalText() ([]byte, error) { return []byte(e), nil }
func (e *email) UnmarshalText(b []byte) error {
	*e = email(bytes.ToLower(b))
	return nil
}

type rounded float64

func (r rounded) MarshalText() ([]byte, error)  { return fmt.Appendf(nil, "%.1f", r), nil }
func (r *rounded) UnmarshalText(b []byte) error { return json.Unmarshal(b, (*float64)(r)) }

type hiddenFlag bool

func (hiddenFlag) MarshalText() ([]byte, error) { return []byte("?"), nil }
func (*hiddenFlag) UnmarshalText([]byte) error  { return nil }

// login has methods that call those of its tokens.
type login struct{ Tokens []token }

func (l login) MarshalText() ([]byte, error)  { return json.Marshal(l.Tokens) }
func (l *login) UnmarshalText(b []byte) error { return json.Unmarshal(b, &l.Tokens) }

func TestAScalarThatItsMethodsWouldChangeIsStoredItself(t *testing.T) {
	for _, f := range formats {
		for _, value := range []any{
			token("a"), inPlaces(token("a")), inPlaces(token("")), map[token]int{"a": 1, "b": 2}, boxed(Redacted("a")),
			inPlaces(level(1)), inPlaces(level(7)), inPlaces(rounded(0.25)), inPlaces(hiddenFlag(true)),
		} {
			requireReads(t, f, mustMarshal(t, f, value), value)
		}
		requireReads(t, f, mustMarshal(t, f, []any{token("a"), new(token("b"))}), []any{"a", "b"})
		for _, unchanged := range []any{email("a"), level(1), rounded(0.5)} {
			requireLibraryBytes(t, f, unchanged)
		}
	}
}

func TestAScalarThatCannotBeStoredItselfIsRefused(t *testing.T) {
	for _, f := range formats {
		for _, value := range []any{boxed(salted("a b")), boxed(login{[]token{"a"}})} {
			_, err := marshal(f, value)
			require.ErrorContains(t, err, "another value")
		}
	}
	for _, value := range []any{boxed(email("A")), boxed(map[level]int{7: 1})} {
		_, err := marshal(jsonFormat, value)
		require.ErrorContains(t, err, "field V")
	}
}

func TestAVerbatimStringIsNormalizedOnlyByOlderReaders(t *testing.T) {
	for _, value := range []any{inPlaces(email("A")), map[email]int{"A": 1, "a": 2}} {
		requireReads(t, msgpackFormat, mustMarshal(t, msgpackFormat, value), value)
	}
	var read email
	require.NoError(t, libraryUnmarshal(msgpackFormat, mustMarshal(t, msgpackFormat, email("A")), &read))
	require.Equal(t, email("a"), read)
	requireReads(t, msgpackFormat, mustMarshal(t, msgpackFormat, "A"), email("a"))
}

func TestHiddenIDsTellElementsApart(t *testing.T) {
	type older struct {
		ID    token
		Count int
	}
	type newer struct {
		ID         token
		Count, New int
	}
	for _, f := range formats {
		row := rewrite(t, f, mustMarshal(t, f, []newer{{"a", 0, 1}, {"b", 0, 2}}), []older{{"b", 1}, {"c", 0}})
		requireReads(t, f, row, []newer{{"b", 1, 2}, {"c", 0, 0}})
	}
}
