package msgpackscan

import (
	"bytes"
	"encoding/json"
	"math"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/vmihailenco/msgpack/v5"
)

func TestJSONOfEveryKind(t *testing.T) {
	long := strings.Repeat("x", 70_000)
	for _, c := range []struct {
		value any
		want  string
	}{
		{nil, `null`},
		{[]bool{true, false}, `[true,false]`},
		{[]any{1, -1, int8(-100), int16(-300), int32(-70_000), int64(math.MinInt64)},
			`[1,-1,-100,-300,-70000,-9223372036854775808]`},
		{[]any{uint8(200), uint16(300), uint32(70_000), uint64(math.MaxUint64)},
			`[200,300,70000,18446744073709551615]`},
		{[]any{float32(0.1), 1e100, math.NaN(), math.Inf(-1)}, `[0.1,1e+100,"NaN","-Inf"]`},
		{"é\"\\\n\x1b\x7f\u009b\u202e\U000e0001\xff", `"é\"\\\n\u001b\u007f\u009b\u202e\udb40\udc01` + "\ufffd\""},
		{[]string{long[:40], long[:300], long}, `["` + long[:40] + `","` + long[:300] + `","` + long + `"]`},
		{[]byte{0, 255}, `"AP8="`},
		{make([]int, 20), "[" + strings.Repeat("0,", 19) + "0]"},
		{map[int]struct{ A []int }{7: {}}, `{"7":{"A":null}}`},
		{[]time.Time{time.Unix(1, 0), time.Unix(1, 5), {}},
			`["1970-01-01T00:00:01Z","1970-01-01T00:00:01.000000005Z","0001-01-01T00:00:00Z"]`},
		{msgpack.RawMessage("\xd4\x05a"), `{"extension":5,"data":"YQ=="}`},
	} {
		data, err := msgpack.Marshal(c.value)
		require.NoError(t, err)
		got, err := JSON(data)
		require.NoError(t, err)
		require.Equal(t, c.want, string(got))
		require.ErrorIs(t, Check(data[:len(data)-1]), errTruncated)
	}
}

func TestInvalidDataIsRefused(t *testing.T) {
	nested := func(depth int) string { return strings.Repeat("\x91", depth) + "\x00" }
	require.NoError(t, Check([]byte(nested(MaxDepth))))
	for data, want := range map[string]string{
		"123":                  "2 bytes follow",
		"\xc1":                 "unused code",
		"\xdd\xff\xff\xff\xff": "ends in the middle",
		"\xc9\xff\xff\xff\xff": "ends in the middle",
		nested(MaxDepth + 1):   "nested more than 100 deep",
	} {
		_, err := JSON([]byte(data))
		require.ErrorContains(t, err, want)
	}
}

// Each map that is a key doubles the backslashes in it.
func TestJSONIsLimitedInSize(t *testing.T) {
	_, err := JSON(append(bytes.Repeat([]byte{0x81}, MaxDepth), make([]byte, MaxDepth+1)...))
	require.ErrorContains(t, err, "exceeds 32 MiB")
}

func FuzzJSON(f *testing.F) {
	f.Add([]byte("\x82\xa1a\x92\xc3\xcb12345678\x91\x01\xd6\xff1234"))
	f.Fuzz(func(t *testing.T, data []byte) {
		if out, err := JSON(data); err == nil {
			require.True(t, json.Valid(out), "%s", out)
			require.False(t, bytes.ContainsFunc(out, func(r rune) bool { return !strconv.IsPrint(r) }), "%q", out)
		}
	})
}
