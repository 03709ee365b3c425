package tablecatalog

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestIsCompactAgreesWithMarshal(t *testing.T) {
	indexes := map[string]Index{strings.Repeat("x", MaxNameBytes): {State: Ready}}
	encoding := Encoding{Codec: "msgpack"}
	for _, c := range []Catalog{{Encoding: encoding}, {Indexes: indexes}, {Encoding: encoding, Indexes: indexes}} {
		for _, c.TTL = range []bool{false, true} {
			for _, c.Format = range []int{Format, CompactFormat} {
				require.Equal(t, c.Format == CompactFormat, IsCompact(c.Marshal()), "%s", c.Marshal())
			}
		}
	}
	for _, own := range []string{"", `{"format":2}`, `{"format":2,"encoding":"utf-8"}`} {
		require.False(t, IsCompact([]byte(own)), own)
	}
}
