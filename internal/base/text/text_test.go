package text_test

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"io"
	"runtime"
	"strings"
	"testing"
	"testing/iotest"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/text"
)

// in16 encodes text in UTF-16.
func in16(order binary.AppendByteOrder, s string) string {
	var b []byte
	for _, u := range utf16.Encode([]rune(s)) {
		b = order.AppendUint16(b, u)
	}
	return string(b)
}

// all reads a text to its end.
func all(in io.Reader) (string, text.Place, error) {
	r := text.NewReader(in)
	var b strings.Builder
	for {
		c, err := r.Rune()
		if err == io.EOF {
			return b.String(), r.Place(), nil
		}
		if err != nil {
			return b.String(), r.Place(), err
		}
		b.WriteRune(c)
	}
}

func TestReaderKnowsEncodings(t *testing.T) {
	t.Parallel()
	const s = "{zürich ☃ 𝄞}"
	for name, file := range map[string]string{
		"UTF-8": s, "with a mark": "\ufeff" + s, "with two marks": "\ufeff\ufeff" + s,
		"UTF-16, as PowerShell writes it": in16(binary.LittleEndian, "\ufeff"+s), "the other order": in16(binary.BigEndian, "\ufeff"+s),
	} {
		for _, in := range []io.Reader{strings.NewReader(file), iotest.OneByteReader(strings.NewReader(file))} {
			got, end, err := all(in)
			require.NoError(t, err, name)
			require.Equal(t, s, got, name)
			require.Equal(t, []int{1, 13}, []int{end.Line, end.Column}, name)
		}
	}
	for file, want := range map[string]string{
		"ab\nM\xfcller":                         "line 2: the byte 0xfc is not valid UTF-8: the file is not UTF-8, but perhaps Windows-1252",
		"a\xe2\x98":                             "within a character: the text is cut off, or is not UTF-8 (column 2, byte 2)",
		in16(binary.LittleEndian, "ab"):         "line 1: found NUL (U+0000): the text is not UTF-8",
		in16(binary.BigEndian, "ab"):            "line 1: found NUL (U+0000): the text is not UTF-8",
		"\ufeffa\n\xfc!":                        "line 2: the byte 0xfc is not valid UTF-8",
		"\x1f\x8b\x08\x00\x00\x00\x00":          "compressed with gzip",
		"PK\x03\x04\x14\x00":                    "zip archive, or a document of an office program",
		"\xff\xfe\x00\x00{\x00\x00\x00":         "UTF-32",
		"{\\rtf1\\ansi\\ansicpg1252":            "a document in rich text",
		"<!DOCTYPE html>":                       "a web page",
		"one\rtwo\r\nthree\n\xff":               "line 4: ",
		"\u2028 is no line end of ours\n\n\xff": "line 3: ",
	} {
		_, _, err := all(strings.NewReader(file))
		var at *text.Error
		require.ErrorAs(t, err, &at, file)
		require.ErrorContains(t, err, want)
	}
	broken := errors.New("broken")
	_, _, err := all(io.MultiReader(strings.NewReader("abcdef"), iotest.ErrReader(broken)))
	require.ErrorIs(t, err, broken)
}

// value reads a value, to compare it with the result of another parser.
func value(j *text.JSON) (any, error) {
	kind, err := j.Kind()
	if err != nil {
		return nil, err
	}
	switch kind {
	case text.Object:
		out := map[string]any{}
		return out, j.Members(func(name string) error {
			v, err := value(j)
			out[name] = v
			return err
		})
	case text.List:
		out := []any{}
		err := j.Elements(func() error {
			v, err := value(j)
			out = append(out, v)
			return err
		})
		return out, err
	case text.String:
		s, err := j.Text()
		return string(s), err
	}
	word, err := j.Word()
	switch word {
	case "true", "false":
		return word == "true", err
	case "null":
		return nil, err
	}
	return json.Number(word), err
}

func readJSON(in string) (any, error) {
	j := text.NewJSON(text.NewReader(strings.NewReader(in)), 100)
	v, err := value(j)
	if err == nil {
		err = j.End()
	}
	return v, err
}

func TestJSON(t *testing.T) {
	t.Parallel()
	v, err := readJSON(
		"\ufeff {\"a\" : [1, -2.5e+3, true,false , null, {}, []], \"\\u00fc\\n\\uD834\\uDD1E\": \"\\\"\\\\\\/☃\x7f\"}\r\n\r\n")
	require.NoError(t, err)
	require.Equal(t, map[string]any{
		"a":    []any{json.Number("1"), json.Number("-2.5e+3"), true, false, nil, map[string]any{}, []any{}},
		"ü\n𝄞": "\"\\/☃\x7f",
	}, v)
	for in, want := range map[string]string{
		"{\n\"a\": 1,\n}":                       "line 3: expected JSON: found } after a comma: remove the comma (column 1, byte 11)",
		"{\n\"a\": 1 // one\n}":                 "line 2: expected JSON: found /: JSON has no comments; remove it (column 8, byte 10)",
		"{“a”: 1}":                              "found “ LEFT DOUBLE QUOTATION MARK (U+201C): write \" (column 2, byte 2)",
		"{\"a\":\u00a01}":                       "found NO-BREAK SPACE (U+00A0): write a plain space (column 6, byte 6)",
		"{\"a\": –1}":                           "found – EN DASH (U+2013): write -",
		"{'a': 1}":                              "strings and names need double quotes",
		"{\"a\": 1 \"b\": 2}":                   `after object value (expecting ',' or '}') (column 9, byte 9)`,
		"{\"a\" 1}":                             "after object name (expecting ':') (column 6, byte 6)",
		"{a: 1}":                                "names need double quotes (column 2, byte 2)",
		"{\"a\": 1, \"a\": 2}":                  `the key "a" occurs twice, first in line 1 (column 10, byte 10)`,
		"[1 2]":                                 "'2' after array element (expecting ',' or ']') (column 4, byte 4)",
		"[True]":                                "'T' at start of value: strings and names need double quotes",
		"[NaN]":                                 "'N' at start of value",
		"[01]":                                  "'1' after array element",
		"[.5]":                                  "'.' at start of value",
		"[1.]":                                  "in number (expecting digit)",
		"[\"C:\\data\"]":                        "invalid escape sequence `\\d` in string: a backslash itself is written \\\\",
		"[\"\\ud834\"]":                         "is half a character, and the other half is missing",
		"[\"\\ud834\\u0041\"]":                  "is half a character, and the other half is missing",
		"[\"\\u00g0\"]":                         "invalid escape sequence `\\u00g0`",
		"[\"a\n\"]":                             `found LINE FEED (U+000A) within the text that begins in line 1: write \n, or end the text with "`,
		"[\"a\tb\"]":                            `write \t`,
		"[\"a\x00\x00":                          "a file that was cut off by a crash or a full disk",
		"[1,\x00\x00":                           "a file that was cut off by a crash or a full disk",
		"[\"a\xfc\"]":                           "the byte 0xfc is not valid UTF-8",
		"[\"" + strings.Repeat("x", 101) + `"]`: "expected text of at most 100 bytes",
		strings.Repeat("[", 101):                "more than 100 deep",
		"[" + strings.Repeat("1", 101):          "expected a number of at most 100 characters",
		"[1}":                                   "'}' after array element",
		"{1: 1}":                                "found 1, expected a name in double quotes",
		"{\"ü\":\r\n\r x}":                      "line 3: expected JSON: invalid character 'x'",
		"[\n\"a":                                "within the text that begins in line 2",
		"01":                                    "expected nothing after",
		"[1. 5]":                                "in number (expecting digit)",
		"[] []":                                 "expected nothing after the closing brace, found [",
		"[]\x00":                                "found NUL",
	} {
		_, err := readJSON(in)
		require.ErrorContains(t, err, want, in)
	}
	const whole = `{"a": [1, "\u00fc\ud834\udd1e ☃"], "b": null}`
	for n := range len(whole) {
		_, err := readJSON(whole[:n])
		require.ErrorIs(t, err, text.ErrEnd, whole[:n])
	}
}

// endless repeats a byte.
type endless byte

func (b endless) Read(p []byte) (int, error) {
	for i := range p {
		p[i] = byte(b)
	}
	return len(p), nil
}

func TestJSONRefusesAnEndlessToken(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		head string
		rest endless
		want string
	}{
		{"[\n \"", 'x', "line 2: expected text of at most 100 bytes, found more (column 2, byte 4)"},
		{`["`, '\\', "expected text of at most 100 bytes"},
		{"[1", '0', "expected a number of at most 100 characters"},
	} {
		j := text.NewJSON(text.NewReader(io.MultiReader(strings.NewReader(c.head), c.rest)), 100)
		err := j.Skip()
		if err == nil {
			err = j.End()
		}
		require.ErrorContains(t, err, c.want, c.head)
	}
}

func TestJSONLimitsTextAndNotItsEscapes(t *testing.T) {
	t.Parallel()
	const most = 1 << 20
	j := text.NewJSON(text.NewReader(strings.NewReader(`"`+strings.Repeat(`\u0001`, most)+`"`)), most)
	s, err := j.Text()
	require.NoError(t, err)
	require.Len(t, s, most)
}

// It is not parallel, because it counts the allocations of the process.
func TestJSONNeedsMemoryOnlyForTheValueOfAString(t *testing.T) {
	const (
		most = 256 << 10
		// fixed covers the Reader's buffers. Growing a slice to n bytes allocates less than 7n in all.
		fixed   = 256 << 10
		growing = fixed + 7*most
	)
	for name, c := range map[string]struct {
		in, refusal string
		bound       uint64
	}{
		"a long string": {`"` + strings.Repeat("x", 10*most) + `"`, "text of at most 262144 bytes", growing},
		"digits":        {strings.Repeat("1", 10*most), "number of at most 100 characters", fixed},
		"white space":   {"[" + strings.Repeat(" ", 10*most) + "]" + strings.Repeat("\n", 10*most), "", fixed},
		"escapes":       {`"` + strings.Repeat(`\u0001`, most) + `"`, "", growing},
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		j := text.NewJSON(text.NewReader(strings.NewReader(c.in)), most)
		err := j.Skip()
		if err == nil {
			err = j.End()
		}
		runtime.ReadMemStats(&after)
		if c.refusal == "" {
			require.NoError(t, err, name)
		} else {
			require.ErrorContains(t, err, c.refusal, name)
		}
		require.Less(t, after.TotalAlloc-before.TotalAlloc, c.bound, name)
	}
}

// FuzzJSON: what is taken is what encoding/json takes, and means the same.
func FuzzJSON(f *testing.F) {
	for _, seed := range []string{
		`{"a": [1, -2.5e3, true], "b": "\u00fc\ud834\udd1e"}`, `{"a":1,}`, "\ufeff[]", "[\"\xff\"]",
		`"\ud800"`, "{\x00\"\x00", `{"a":1,"a":2}`, "[1\r,2]",
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, in string) {
		got, err := readJSON(in)
		if err != nil || !utf8.ValidString(in) || strings.HasPrefix(in, "\ufeff") {
			return
		}
		d := json.NewDecoder(strings.NewReader(in))
		d.UseNumber()
		var want any
		require.NoError(t, d.Decode(&want))
		require.Equal(t, want, got)
	})
}

func TestNames(t *testing.T) {
	t.Parallel()
	for _, good := range []string{"", "n1", "my cluster", "zürich", "北京", "a.b-c_d/e", "127.0.0.1:7411", "[::1]:7412"} {
		require.NoError(t, text.CheckName(good), good)
	}
	for name, want := range map[string]string{
		"n1\u200b":      `found ZERO WIDTH SPACE (U+200B) after "n1": remove it`,
		"\ufeffn1":      "found BYTE-ORDER MARK (U+FEFF) at the beginning: remove it",
		"n1\r":          `found CARRIAGE RETURN (U+000D) after "n1": remove it`,
		"my\u00a0name":  `found NO-BREAK SPACE (U+00A0) after "my": write a plain space`,
		"n–1":           `found – EN DASH (U+2013) after "n": write -`,
		"“n1”":          `found “ LEFT DOUBLE QUOTATION MARK (U+201C) at the beginning: write "`,
		"ｎ１":            "found ｎ FULLWIDTH LATIN SMALL LETTER N (U+FF4E) at the beginning: write n",
		"zu\u0308rich":  `found COMBINING DIAERESIS (U+0308) after "zu": write ü as one character`,
		"n1 ":           "found a space or a quote at the beginning or the end",
		`"n1"`:          "found a space or a quote at the beginning or the end",
		"M\xfcller":     `found the byte 0xfc after "M", which is not valid UTF-8`,
		"M\ufffdller":   `found REPLACEMENT CHARACTER (U+FFFD) after "M", which stands for bytes that are not valid UTF-8`,
		"a\x1b[31m":     `found ESCAPE (U+001B) after "a": remove it`,
		"a\u3164b":      "HANGUL FILLER",
		"a\U000E0041":   "TAG LATIN CAPITAL LETTER A",
		"tab\tbetween":  "TAB (U+0009)",
		"two\u2028line": "LINE SEPARATOR",
	} {
		require.ErrorContains(t, text.CheckName(name), want, "%q", name)
		require.Error(t, text.CheckAddress(name))
	}
	require.ErrorContains(t, text.CheckAddress("host a:1"), "found SPACE (U+0020) after \"host\"")
	require.ErrorContains(t, text.CheckAddress(`a"b:1`), "found \" after")
}

func TestHidden(t *testing.T) {
	t.Parallel()
	for _, good := range []string{
		"", "plain", "two\nlines\n", "dos\r\nlines\r\n", "a\tb", "O’Brien said “no” – twice", "👨‍👩‍👧 ❤️‍🔥",
		"می\u200cخواهم", "\xff\x00\r", "日本　語"[:6],
	} {
		require.NoError(t, text.Hidden(good), "%q", good)
	}
	for argument, want := range map[string]string{
		"value\r": "CARRIAGE RETURN", "\ufeffvalue": "BYTE-ORDER MARK", "a\u00a0": "NO-BREAK SPACE",
		"–prefix": "EN DASH", "“a": "LEFT DOUBLE", "a\u200db": "ZERO WIDTH JOINER", "a\x1b[2J": "ESCAPE",
	} {
		require.ErrorContains(t, text.Hidden(argument), want, "%q", argument)
	}
}
