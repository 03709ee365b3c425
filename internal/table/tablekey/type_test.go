package tablekey_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/table/tablekey"
)

func TestWordsSurviveEncoding(t *testing.T) {
	for class, words := range map[string][]string{
		"string": {"ann", "a b!", `""`, `"\xff\n"`, `"\"q"`},
		"int":    {"0", "7", "-1", "-9223372036854775808", "18446744073709551615"},
		"float":  {"0", "-2.5", "1e+300", "+Inf", "0.10000000149011612"},
		"array":  {"01ff"},
		"bool":   {"true", "false"},
		"time":   {"2026-01-02T03:04:05.00000006Z"},
	} {
		for _, open := range []bool{false, true} {
			pair, err := tablekey.ParseType(class+","+class, open)
			require.NoError(t, err)
			for _, word := range words {
				data, err := pair.Encode("", []string{word, word})
				require.NoError(t, err)
				fields, err := pair.Decode(data)
				require.NoError(t, err)
				require.Equal(t, word, tablekey.Format(fields[0]))
				require.Equal(t, word, tablekey.Format(fields[1]))
			}
		}
	}
}

func TestInvalidFieldsAreRefused(t *testing.T) {
	for class, bad := range map[tablekey.Class][]string{
		tablekey.String: {`"unclosed`},
		tablekey.Int:    {"", "1.5", "18446744073709551616", "-9999999999999999999999"},
		tablekey.Float:  {"NaN", "fff8000000000001"},
		tablekey.Array:  {"1", "zz"},
		tablekey.Bool:   {"yes"},
		tablekey.Time:   {"noon"},
	} {
		one := tablekey.Type{Classes: []tablekey.Class{class}}
		for _, text := range bad {
			_, err := one.Encode("", []string{text})
			require.Error(t, err, text)
			_, err = one.Decode([]byte(text + " "))
			require.Equal(t, class == tablekey.String, err == nil, text)
		}
	}
	_, err := tablekey.ParseType("int,", true)
	require.Error(t, err)
}

func TestTheShortFormKeepsTheOrderOfAnyKeys(t *testing.T) {
	parts := []string{"", "0", "00", "000", strings.Repeat("0", 25), " ", "!", "1", "A", "_", "z"}
	keys := []string{""}
	for range 4 {
		for _, key := range keys {
			for _, part := range parts[1:] {
				keys = append(keys, key+part)
			}
		}
	}
	slices.Sort(keys)
	var previous string
	for _, key := range slices.Compact(keys)[1:] {
		short := tablekey.AppendShort(nil, []byte(key))
		require.Less(t, previous, string(short), "%q", key)
		require.Equal(t, key, string(tablekey.AppendLong(nil, short)))
		previous = string(short)
	}
}

func TestAnArrayIsReadInHexadecimalOrBase64(t *testing.T) {
	array := tablekey.Type{Classes: []tablekey.Class{tablekey.Array}, Open: true}
	const uuid = "fbff4567e89b12d3a456426614174000"
	for word, want := range map[string]string{
		uuid:                                   uuid,
		"FBFF4567-E89B-12D3-A456-426614174000": uuid,
		"+/9FZ+ibEtOkVkJmFBdAAA==":             uuid,
		`"+/9FZ+ibEtOkVkJmFBdAAA=="`:           uuid,
		"abcd":                                 "abcd", // This is also base64.
	} {
		key, err := array.Encode("", []string{word})
		require.NoError(t, err, word)
		require.Equal(t, want, string(key), word)
	}
	_, err := array.Encode("", []string{uuid[1:]})
	require.ErrorContains(t, err, "expected hexadecimal bytes or base64")
}
