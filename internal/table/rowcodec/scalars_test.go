package rowcodec

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

type token string

func (token) MarshalText() ([]byte, error) { return []byte("[hidden]"), nil }
func (t *token) UnmarshalText(b []byte) error {
	*t = token(b)
	return nil
}

// card shows only its last character.
type card string

func (c card) MarshalText() ([]byte, error) {
	hidden := max(len(c)-1, 0)
	return []byte(strings.Repeat("*", hidden) + string(c[hidden:])), nil
}
func (c *card) UnmarshalText(b []byte) error { return (*token)(c).UnmarshalText(b) }

// lower is normalized when it is written, and email also when it is read.
type (
	lower string
	email string
)

func (l lower) MarshalText() ([]byte, error)  { return bytes.ToLower(bytes.TrimSpace([]byte(l))), nil }
func (l *lower) UnmarshalText(b []byte) error { return (*token)(l).UnmarshalText(b) }
func (e email) MarshalText() ([]byte, error)  { return lower(e).MarshalText() }
func (e *email) UnmarshalText(b []byte) error {
	*e = email(bytes.ToLower(bytes.TrimSpace(b)))
	return nil
}

// state reads every name but one as "unknown".
type state string

func (s state) MarshalText() ([]byte, error) { return []byte(s), nil }
func (s *state) UnmarshalText(b []byte) error {
	*s = "unknown"
	if string(b) == "paid" {
		*s = "paid"
	}
	return nil
}

// bearer inherits the methods of its token.
type bearer struct{ token }

// pin has no unmarshaling method.
type pin int

func (pin) MarshalText() ([]byte, error) { return []byte("****"), nil }

type rounded float64

func (r rounded) MarshalText() ([]byte, error)  { return fmt.Appendf(nil, "%.1f", r), nil }
func (r *rounded) UnmarshalText(b []byte) error { return json.Unmarshal(b, (*float64)(r)) }

type hiddenFlag bool

func (hiddenFlag) MarshalText() ([]byte, error) { return []byte("?"), nil }
func (*hiddenFlag) UnmarshalText([]byte) error  { return nil }

// viaJSON has methods that call those of its content.
type viaJSON[T any] struct{ content T }

func (v viaJSON[T]) MarshalText() ([]byte, error)  { return json.Marshal(v.content) }
func (v *viaJSON[T]) UnmarshalText(b []byte) error { return json.Unmarshal(b, &v.content) }

func TestAScalarThatItsMethodsWouldChangeIsStoredItself(t *testing.T) {
	for _, f := range formats {
		for _, value := range []any{
			itself(inPlaces(token("a"))), itself(inPlaces(token(""))), itself(map[token]int{"a": 1, "b": 2}),
			itself(Redacted("a")), itself(map[token]token{"a": "b"}), itself(inPlaces(card("1234"))),
			itself(map[lower]int{"A": 1, "a": 2}),
			inPlaces(level(1)), itself(inPlaces(level(7))), inPlaces(rounded(0.25)), itself(inPlaces(hiddenFlag(true))),
		} {
			requireReads(t, f, mustMarshal(t, f, value), value)
		}
		held := []any{token("a"), new(token("b")), Redacted("c"), boxed([]token{"d"}), map[token]token{"e": "f"}}
		want := []any{"a", "b", "c", map[string]any{"V": []any{"d"}}, map[string]any{"e": "f"}}
		for i := range held {
			requireReads(t, f, mustMarshal(t, f, itself(held[i])), boxed(want[i]))
		}
		require.Equal(t, mustMarshal(t, f, boxed[any](int8(7))), mustMarshal(t, f, itself[any](pin(7))))
		for _, unchanged := range []any{email("a"), level(1), rounded(0.5), viaJSON[lower]{"a"}} {
			requireLibraryBytes(t, f, unchanged)
		}
	}
}

func TestAScalarThatCannotBeStoredItselfIsRefused(t *testing.T) {
	for _, f := range formats {
		for _, value := range []any{
			itself(viaJSON[token]{"a"}), itself(viaJSON[[]*card]{[]*card{new(card("12"))}}),
			itself[any](viaJSON[token]{"a"}), itself(bearer{"a"}),
		} {
			_, err := marshal(f, value)
			require.ErrorContains(t, err, "another value", "%s %#v", f, value)
		}
	}
	for _, value := range []any{itself(state("refunded")), boxed(map[level]int{7: 1})} {
		_, err := marshal(jsonFormat, value)
		require.ErrorContains(t, err, "field V")
	}
}

func TestATaggedStringThatIsNormalizedWhenReadIsAccepted(t *testing.T) {
	for _, value := range []any{itself(map[email]int{"A": 1, "a": 2}), itself(state("refunded"))} {
		requireReads(t, msgpackFormat, mustMarshal(t, msgpackFormat, value), value)
	}
	var older byValue[email]
	require.NoError(t, libraryUnmarshal(msgpackFormat, mustMarshal(t, msgpackFormat, byValue[email]{"A"}), &older))
	require.Equal(t, email("a"), older.V)
	requireReads(t, msgpackFormat, mustMarshal(t, msgpackFormat, "A"), email("a"))

	for _, value := range []email{" Ann@Example.com", " ", "É"} {
		requireLibraryBytes(t, jsonFormat, byItsMethods[email]{value})
	}
	requireLibraryBytes(t, msgpackFormat, byItsMethods[email]{email(strings.Repeat("A", 1<<16))})
}

func TestHiddenValuesTellElementsApart(t *testing.T) {
	type older struct {
		ID    token `table:"store=value"`
		Count int
	}
	type newer struct {
		ID         token `table:"store=value"`
		Count, New int
	}
	for _, f := range formats {
		row := rewrite(t, f, mustMarshal(t, f, []newer{{"a", 0, 1}, {"b", 0, 2}}), []older{{"b", 1}, {"c", 0}})
		requireReads(t, f, row, []newer{{"b", 1, 2}, {"c", 0, 0}})
		stored := mustMarshal(t, f, itself(map[token]item2{"a": {New: 1}}))
		row = rewrite(t, f, stored, itself(map[token]item1{"a": {}, "[hidden]": {}}))
		requireReads(t, f, row, boxed(map[token]item2{"a": {New: 1}, "[hidden]": {}}))
	}
}

// password is hashed unless it already is.
type password string

func (p password) MarshalText() ([]byte, error) {
	if strings.HasPrefix(string(p), "$") {
		return []byte(p), nil
	}
	return fmt.Appendf(nil, "$%x", sha256.Sum256([]byte(p))), nil
}
func (p *password) UnmarshalText(b []byte) error { return (*token)(p).UnmarshalText(b) }

// encrypted is normalized, and then encrypted in the same way each time.
type encrypted string

func (e encrypted) MarshalText() ([]byte, error) {
	return hex.AppendEncode(nil, bytes.ToLower([]byte(e))), nil
}
func (e *encrypted) UnmarshalText(b []byte) error {
	plain, err := hex.AppendDecode(nil, b)
	*e = encrypted(plain)
	return err
}

func TestATaggedStringThatIsHashedOrEncryptedIsNotStoredItself(t *testing.T) {
	for _, f := range formats {
		for _, value := range []any{
			byItsMethods[[]password]{[]password{"hunter2", "1234", "!?#%", "7"}}, byItsMethods[encrypted]{"Ann"},
		} {
			requireLibraryBytes(t, f, value)
		}
	}
}

// severity reads any other name as "info".
type severity string

func (s severity) MarshalText() ([]byte, error) { return lower(s).MarshalText() }
func (s *severity) UnmarshalText(b []byte) error {
	*s = "info"
	if strings.EqualFold(string(b), "warn") {
		*s = "warn"
	}
	return nil
}

func TestATagAllowsAnotherSpellingOfADefault(t *testing.T) {
	for _, value := range []severity{"INFO", " info", "WARN"} {
		requireLibraryBytes(t, jsonFormat, byItsMethods[severity]{value})
	}
}

// slowHash stands for a salted hash such as bcrypt. It records its inputs in hashed.
type slowHash string

var hashed []slowHash

func (s slowHash) MarshalText() ([]byte, error) {
	if strings.HasPrefix(string(s), "$") {
		return []byte(s), nil
	}
	hashed = append(hashed, s)
	return fmt.Append(nil, "$", len(hashed)), nil
}
func (s *slowHash) UnmarshalText(b []byte) error { return (*token)(s).UnmarshalText(b) }

func TestASaltedHashIsNotComputedForEachCharacter(t *testing.T) {
	value := slowHash(strings.Repeat("x", 40))
	for _, f := range formats {
		hashed = nil
		require.NotContains(t, string(mustMarshal(t, f, byItsMethods[slowHash]{value})), "xxx")
		require.Less(t, len(hashed), 10)
	}
}

func TestUnknownFieldsFollowANormalizedIDOrKey(t *testing.T) {
	type older struct {
		ID lower `table:"store=methods"`
	}
	type newer struct {
		ID  lower
		New int
	}
	for _, f := range formats {
		row := rewrite(t, f, mustMarshal(t, f, []map[string]any{{"ID": "Ann", "New": 1}}), []older{{"ann"}})
		requireReads(t, f, row, []newer{{"ann", 1}})
		row, err := newCodec(reflect.TypeFor[[]older](), f).KeepUnknown(row, mustMarshal(t, f, []older{{"ANN"}}), nil)
		require.NoError(t, err)
		requireReads(t, f, row, []newer{{"ann", 1}})

		stored := mustMarshal(t, f, map[string]item2{"A": {New: 1}})
		if f == msgpackFormat { // JSON writes a string key without its methods.
			requireReads(t, f, rewrite(t, f, stored, map[lower]item1{"a": {}}), map[lower]item2{"a": {New: 1}})
		}
		stored = mustMarshal(t, f, boxed(map[string]item2{"A": {New: 1}}))
		row = rewrite(t, f, stored, itself(map[lower]item1{"A": {}, "a": {}}))
		requireReads(t, f, row, boxed(map[lower]item2{"A": {New: 1}, "a": {}}))
	}
}

type dashless string

func (d dashless) MarshalText() ([]byte, error) {
	return []byte(strings.ReplaceAll(string(d), "-", "")), nil
}

func (d *dashless) UnmarshalText(b []byte) error {
	*d = dashless(b)
	return nil
}

func TestTaggedKeysThatDifferOnlyInPunctuationStayApart(t *testing.T) {
	value := itself(map[dashless]int{"1-2": 1, "12": 2})
	requireReads(t, msgpackFormat, mustMarshal(t, msgpackFormat, value), value)
}
