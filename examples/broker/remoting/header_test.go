package remoting

import (
	"encoding/json"
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
)

// plainHeader is a header for encoding/json alone.
type plainHeader struct {
	jsonHeader
	Fields map[string]string `json:"extFields"`
}

func plain(h jsonHeader) plainHeader {
	p := plainHeader{h, map[string]string{}}
	for _, f := range h.Fields {
		p.Fields[f.name] = (&Command{fields: h.Fields}).Get(f.name)
	}
	p.jsonHeader.Fields = nil
	return p
}

func unmarshalPlain(t *testing.T, b []byte) plainHeader {
	p := plain(jsonHeader{})
	require.NoError(t, json.Unmarshal(b, &p), "%s", b)
	return p
}

// TestHeadersAreJSON: headers are encoded and decoded as encoding/json would do it.
func TestHeadersAreJSON(t *testing.T) {
	t.Parallel()
	seed := tier.Seed()
	t.Logf("seed %d", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	pieces := []string{
		"a", "KEYS", "\x01", "\x02", "\n", "\x1f", "\"", "\\", "\x7f",
		"é", "消息", "\xff", "<&>", "{", ",", ":", `\u0001`, " ",
	}
	text := func() (s string) {
		for range random.IntN(6) {
			s += pieces[random.IntN(len(pieces))]
		}
		return s
	}
	quick := 0
	for range 5000 {
		h := jsonHeader{
			Code: Code(random.IntN(400)), Language: "GO", Version: random.IntN(500), Opaque: random.Int32(),
			Flag: -1, Remark: text(),
		}
		for i := range random.IntN(4) {
			h.Fields = append(h.Fields, field{text() + strconv.Itoa(i), text()})
		}
		written, err := json.Marshal(plain(h))
		require.NoError(t, err)
		want := unmarshalPlain(t, written)
		for _, b := range [][]byte{written, h.append(nil)} {
			require.Equal(t, want, unmarshalPlain(t, b))
			var got jsonHeader
			require.NoError(t, json.Unmarshal(b, &got), "%s", b)
			require.Equal(t, want, plain(got))
			if read, ok := readHeader(string(b)); ok {
				quick++
				require.Equal(t, want, plain(read), "%s", b)
			}
		}
		// A damaged header is either parsed as encoding/json would parse it, or left to that package.
		written[random.IntN(len(written))] = byte(random.IntN(256))
		if read, ok := readHeader(string(written)); ok {
			require.Equal(t, unmarshalPlain(t, written), plain(read), "%s", written)
		}
	}
	require.Greater(t, quick, 500)
	_, ok := readHeader(`{"code":310,"language":"JAVA","version":479,"opaque":7,"flag":0,"extFields":{"a":"p","i":"UNIQ_KEY\u00017F\u0002WAIT\u0001true","k":"false"},"serializeTypeCurrentRPC":"JSON"}`)
	require.True(t, ok, "this is how clients write")
}
