package tableview

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/ledgerkv/ledgerkv/internal/base/msgpackscan"
	"github.com/ledgerkv/ledgerkv/internal/table/tablekey"
)

// Fields are the fields of a key or an index value, as tablekey.Type.Decode returns them.
type Fields []any

// String returns the fields on one printable line, which SplitWords separates into the words of a Query.
func (f Fields) String() string {
	words := make([]string, len(f))
	for i, field := range f {
		word := tablekey.Format(field)
		if word[0] != '"' && strings.Contains(word, " ") {
			word = strconv.Quote(word)
		}
		words[i] = word
	}
	return strings.Join(words, " ")
}

// SplitWords splits a line at the spaces outside of quoted Go strings. The words keep their quotes.
func SplitWords(line string) (words []string) {
	for {
		if line = strings.TrimLeft(line, " "); line == "" {
			return words
		}
		word, err := strconv.QuotedPrefix(line)
		if err != nil || line[0] != '"' {
			word, _, _ = strings.Cut(line, " ")
		}
		words = append(words, word)
		line = line[len(word):]
	}
}

// MarshalJSON returns one field as a scalar, and several as an array. A string that is not UTF-8 becomes
// {"base64":TEXT}.
func (f Fields) MarshalJSON() ([]byte, error) {
	values := make([]any, len(f))
	for i, field := range f {
		values[i] = jsonValue(field)
	}
	var whole any = values
	if len(values) == 1 {
		whole = values[0]
	}
	data, err := json.Marshal(whole)
	return printable(data), err
}

func jsonValue(field any) any {
	switch v := field.(type) {
	case string:
		if !utf8.ValidString(v) {
			return map[string][]byte{"base64": []byte(v)}
		}
		return v
	case int64, uint64, bool:
		return v
	case float64:
		if !math.IsInf(v, 0) && !math.IsNaN(v) {
			return v
		}
	}
	return tablekey.Format(field)
}

// Format returns "msgpack" or "json" for a row's value, or "" if it can only be shown as bytes.
func (t *Table) Format(value []byte) string {
	switch {
	case t.Codec == "msgpack", t.Codec == "json":
		return t.Codec
	case t.Codec != "":
		// Short runs of bytes are often valid by accident, so only an object or an array counts.
		if json.Valid(value) && (value[0] == '{' || value[0] == '[') {
			return "json"
		}
	case len(value) == 1 && value[0] >= '0' && value[0] <= '9':
		// These are the only values that are valid in both formats, and they mean different numbers.
	case json.Valid(value):
		return "json"
	case msgpackscan.Check(value) == nil:
		return "msgpack"
	}
	return ""
}

// JSON returns a row's value as one line of printable JSON. It returns nil if Format is "". It fails if the
// value is damaged, or if a MessagePack value takes more than limit bytes.
func (t *Table) JSON(value []byte, limit int) ([]byte, error) {
	switch t.Format(value) {
	case "msgpack":
		return msgpackscan.JSONWithin(value, limit)
	case "json":
		if !utf8.Valid(value) {
			return nil, errors.New("invalid JSON: it is not UTF-8")
		}
		var compact bytes.Buffer
		if err := json.Compact(&compact, value); err != nil {
			return nil, fmt.Errorf("invalid JSON: %w", err)
		}
		return printable(compact.Bytes()), nil
	}
	return nil, nil
}

// printable escapes the unprintable characters of compact JSON, which can occur only in its strings.
func printable(data []byte) []byte {
	out := make([]byte, 0, len(data))
	for _, r := range string(data) {
		if strconv.IsPrint(r) {
			out = utf8.AppendRune(out, r)
			continue
		}
		for _, unit := range utf16.AppendRune(nil, r) {
			out = fmt.Appendf(out, `\u%04x`, unit)
		}
	}
	return out
}
