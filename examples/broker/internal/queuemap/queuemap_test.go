package queuemap

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOffsetsReadsWhatAppendWrites(t *testing.T) {
	entries := []Entry[int64]{{Queue{"a", 0, "orders"}, 17}, {Queue{"a", 1, "orders"}, -1}}
	text := append(Append([]byte(`{"other":{},"table":`), entries), '}')
	require.Contains(t, string(text), `{{"brokerName":"a","queueId":0,"topic":"orders"}:17,{`)
	read, err := Offsets(text, "table")
	require.NoError(t, err)
	require.Equal(t, entries, read)
	for end := range len(text) - 1 {
		_, err := Offsets(text[:end], "table")
		require.Error(t, err, "%s", text[:end])
	}
}

// FuzzOffsets checks that a consumer's accepted response reads the same after it was written again.
func FuzzOffsets(f *testing.F) {
	f.Add([]byte(`{"table" : { {} : 1 , null:null } }`))
	f.Fuzz(func(t *testing.T, body []byte) {
		entries, err := Offsets(body, "table")
		if err != nil {
			return
		}
		require.LessOrEqual(t, len(entries), len(body)/len(`{}:0,`))
		again, err := Offsets(Append([]byte(`{"table":`), entries), "table")
		require.NoError(t, err)
		require.Equal(t, entries, again)
	})
}
