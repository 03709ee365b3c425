package script_test

import (
	"encoding/binary"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"unicode/utf16"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/script"
	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

func key(s string) []byte { return []byte(s) }

func TestParse(t *testing.T) {
	t.Parallel()
	const text = "# take the lock\r\n" + `
if mod topics/orders = 7   # behind a condition
if value a != "x y"
if version lock < 1
if create "" > 0
`
	_, err := script.Parse(strings.NewReader(text))
	var at *script.Error
	require.ErrorAs(t, err, &at)
	require.Equal(t, 6, at.Line, "an empty key is no key")

	txn, err := script.Parse(strings.NewReader(strings.Replace(text, `""`, `"\x00k"`, 1) + `
	then put a "1\n\"two\"\xff☃"
then put b#c ""
then get a
then del c
then del --prefix tmp/
then range topics/
else get "#x"
else put --prefix v`))
	require.NoError(t, err)
	want := model.If(model.ModRevision(key("topics/orders")).Equals(7), model.Value(key("a")).NotEquals([]byte("x y")),
		model.Version(key("lock")).Less(1), model.CreateRevision(key("\x00k")).Greater(0)).
		Then(model.Put(key("a"), []byte("1\n\"two\"\xff☃")), model.Put(key("b#c"), []byte{}),
			model.Get(key("a")), model.Delete(key("c")),
			model.DeletePrefix(key("tmp/")), model.Range(model.RangeOptions{Prefix: key("topics/")})).
		Else(model.Get(key("#x")), model.Put(key("--prefix"), key("v")))
	require.Equal(t, want, txn)
}

func TestParseNested(t *testing.T) {
	t.Parallel()
	txn, err := script.Parse(strings.NewReader(`
if version --prefix jobs/ = 0
else txn
  if lease jobs/1 = 7
  then del jobs/1
  else txn
  end
end
else put a "txn"`))
	require.NoError(t, err)
	require.Equal(t, model.If(model.Version(key("jobs/")).Equals(0).ForPrefix()).
		Else(model.Nested(model.If(model.KeyLease(key("jobs/1")).Equals(7)).Then(model.Delete(key("jobs/1"))).
			Else(model.Nested(model.Txn{}))),
			model.Put(key("a"), []byte("txn"))), txn)
	for text, want := range map[string]string{
		"then get a\nend":                  "line 2: found end, and no transaction has begun",
		"then get a\nthen txn\nthen get b": "line 2: the transaction that begins here has no end",
		strings.Repeat("then txn\n", 9):    "line 9: expected transactions to be nested at most 8 deep",
	} {
		_, err := script.Parse(strings.NewReader(text))
		require.ErrorContains(t, err, want, text)
	}
}

func TestParseSaysWhatIsWrong(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"":                                "the transaction is empty",
		"# nothing\n\n   \n":              "the transaction is empty",
		"fi mod a = 1":                    `line 1: expected if, then, else or end, found "fi"; did you mean "if"?`,
		"\nwhen a":                        `line 2: expected if, then, else or end, found "when"`,
		"if mod a 1":                      "line 1: expected if version|create|mod|value|lease|count|offset|generation KEY =|!=|<|> OPERAND, found 3 words",
		"if mode a = 1":                   `found "mode"; did you mean "mod"?`,
		"if mod a == 1":                   `expected =, !=, < or > after the key, found "=="`,
		"if mod a = x":                    `expected a number to compare mod with, found "x"`,
		"if mod a = -1":                   `expected a number`,
		"if mod a = 99999999999999999999": `expected a number`,
		"then":                            `expected put, get, del, range, add, append or txn after then, found ""`,
		"then append s":                   "expected STREAM BODY after append, found 1 words",
		"if offset --prefix s = 1":        "expected one stream, found an interval",
		"then ptu a b":                    `found "ptu"; did you mean "put"?`,
		"then put a":                      "expected KEY VALUE after put, found 1 words",
		"then get":                        "expected KEY after get, found nothing",
		"else del a b":                    "expected KEY or --prefix PREFIX after del",
		"else range":                      "expected PREFIX after range",
		`then put a "b`:                   "expected a closing quote",
		`then put a "b\q"`:                "expected a closing quote, or a valid Go escape sequence",
		`then put a "b"c`:                 `expected a space after "b", found "c"`,
		`then put a b"c`:                  "a quote within the word b\"c",
		"then put a b\nthen del a":        "expected each key to be written once",
		"then put " + strings.Repeat("k", kvlimit.MaxKeyBytes+1) + " v": "line 1: kv: invalid request: key",
	} {
		_, err := script.Parse(strings.NewReader(text))
		require.ErrorContains(t, err, want, text)
	}
	for text, want := range map[string]string{
		"then put a\u00a0 b":                                         "line 1: found NO-BREAK SPACE (U+00A0) after \"a\": write a plain space; if it is meant, put the whole word in double quotes",
		"then put a b\u200b":                                         "found ZERO WIDTH SPACE (U+200B) after \"b\": remove it",
		"then get a\n\ufeffthen get b":                               "line 2: found BYTE-ORDER MARK (U+FEFF) at the beginning: remove it",
		"then put a “b c”":                                           "found “ LEFT DOUBLE QUOTATION MARK (U+201C) at the beginning: write \"",
		"then del –prefix tmp/":                                      "found – EN DASH (U+2013) at the beginning: write -",
		"then put M\xfcller x":                                       "line 1: the byte 0xfc is not valid UTF-8",
		"then put a b\x00\x00":                                       "line 1: found NUL (U+0000)",
		"then del --prefix \"\"":                                     "would remove every key: if that is meant, write del --all",
		"then del --prefix":                                          "would remove every key: if that is meant, write del --all",
		"then del --all x":                                           "expected KEY or --prefix PREFIX after del, found 2 words",
		"then put a \"C:\\data\"":                                    `\\ is a backslash`,
		strings.Repeat("then get a\n", kvlimit.MaxOps+1):             "expected at most 16384, found 16385",
		"then get " + strings.Repeat("k", script.MaxLineBytes+1):     "the key is too long: expected at most 4096 bytes",
		"if value k = " + strings.Repeat("v", script.MaxLineBytes+1): "the value is too long: expected at most 4186112 bytes",
		strings.Repeat("then put a "+strings.Repeat("v", script.MaxBytes/8)+"\n", 9): "line 8: the transaction is too large",
	} {
		_, err := script.Parse(strings.NewReader(text))
		require.ErrorContains(t, err, want, text[:min(len(text), 100)])
	}
	_, err := script.Parse(strings.NewReader(strings.Repeat("\x00", script.MaxLineBytes+2)))
	require.ErrorContains(t, err, "line 1: found NUL (U+0000)")
	broken := errors.New("broken")
	_, err = script.Parse(io.MultiReader(strings.NewReader("then put a b\n"), iotest.ErrReader(broken)))
	require.ErrorIs(t, err, broken)
	_, err = script.Parse(strings.NewReader("then put a " + strings.Repeat("v", script.MaxLineBytes)))
	require.ErrorContains(t, err, "line 1: ")
}

// TestParseAnyText: what editors and shells do to a file changes nothing, and what stands in quotes
// is taken as it is.
func TestParseAnyText(t *testing.T) {
	t.Parallel()
	const text = "# für alle\nif version lock = 0\n\nthen put lock \"a\u00a0–b\"\nthen put face 👨‍👩‍👧’s\nelse del --all\n"
	want, err := script.Parse(strings.NewReader(text))
	require.NoError(t, err)
	require.Equal(t, model.If(model.Version(key("lock")).Equals(0)).
		Then(model.Put(key("lock"), key("a\u00a0–b")), model.Put(key("face"), key("👨‍👩‍👧’s"))).
		Else(model.DeletePrefix(nil)), want)
	var wide []byte
	for _, u := range utf16.Encode([]rune("\ufeff" + text)) {
		wide = binary.LittleEndian.AppendUint16(wide, u)
	}
	for name, file := range map[string]string{
		"byte-order mark": "\ufeff" + text, "CR LF": strings.ReplaceAll(text, "\n", "\r\n"),
		"CR": strings.ReplaceAll(text, "\n", "\r"), "CR CR LF": strings.ReplaceAll(text, "\n", "\r\r\n"),
		"no last line end": strings.TrimSpace(text), "blanks behind lines": strings.ReplaceAll(text, "\n", " \t\n"),
		"UTF-16": string(wide),
	} {
		got, err := script.Parse(strings.NewReader(file))
		require.NoError(t, err, name)
		require.Equal(t, want, got, name)
	}
	_, err = script.Parse(strings.NewReader("then get a\n# M\xfcller\n"))
	require.Regexp(t, "line 2: .* is not UTF-8", err)
}

// FuzzParse: whatever is read either is an error or a transaction that a store would take.
func FuzzParse(f *testing.F) {
	for _, seed := range []string{
		"if mod a = 1\nthen put a b\nelse get a", `if value "\xff" = ""`, "then del --prefix x # y",
		"then range \"\"\n\n#", "then put \"a b\" \"\\u2603\"", "\"if\" mod a = 1", "if \x00 \"",
		"then put a \"b\\",
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		txn, err := script.Parse(strings.NewReader(text))
		if err != nil {
			require.NotEmpty(t, err.Error())
			require.Zero(t, len(txn.Compares)+len(txn.Success)+len(txn.Failure), "an error gives no transaction")
			return
		}
		require.NoError(t, txn.Validate())
		require.Positive(t, len(txn.Compares)+len(txn.Success)+len(txn.Failure))
	})
}

func TestAnEndlessLineIsNotReadToItsEnd(t *testing.T) {
	for _, word := range []string{"a ", strings.Repeat("a", 4<<20) + " "} {
		const size = 2 * script.MaxBytes
		in := strings.NewReader("then put " + strings.Repeat(word, size/len(word)))
		_, err := script.Parse(in)
		require.ErrorContains(t, err, "line 1: ")
		require.Greater(t, in.Len(), size/4)
	}
}
