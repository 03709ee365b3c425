package message_test

import (
	"bytes"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/examples/broker/message"
)

// requireAllocatesAtMost measures the whole process, so it repeats a measurement that is too high.
func requireAllocatesAtMost(t *testing.T, limit int, do func()) {
	var before, after runtime.MemStats
	for range 3 {
		runtime.ReadMemStats(&before)
		do()
		runtime.ReadMemStats(&after)
		if after.TotalAlloc-before.TotalAlloc <= uint64(limit) {
			return
		}
	}
	t.Fatalf("expected at most %d allocated bytes, found %d", limit, after.TotalAlloc-before.TotalAlloc)
}

// FuzzBatch checks that the messages of an accepted batch encode to the same bytes, except for the
// magic numbers and checksums, which clients do not set.
func FuzzBatch(f *testing.F) {
	empty := new(message.Message).AppendToBatch(nil)
	f.Add(bytes.Repeat(empty, 40))
	f.Add(slices.Concat(empty[:16], []byte{0x80, 0, 0, 0, 0, 0})) // a negative length as a 32-bit int
	f.Fuzz(func(t *testing.T, batch []byte) {
		var messages []message.Message
		var err error
		requireAllocatesAtMost(t, 4096+64*len(batch), func() { messages, err = message.SplitBatch(batch) })
		if err != nil {
			return
		}
		require.NotEmpty(t, messages)
		require.LessOrEqual(t, len(messages), message.MaxBatch)
		var again []byte
		for _, m := range messages {
			at := len(again)
			again = m.AppendToBatch(again)
			copy(again[at+4:at+12], batch[at+4:])
		}
		require.Equal(t, batch, again)
	})
}

// FuzzRecord checks that an accepted record decodes to the same message after it was encoded again.
// DLedger's client can append any bytes to the log, and each broker parses them.
func FuzzRecord(f *testing.F) {
	m := sample()
	record, err := m.Append(nil)
	require.NoError(f, err)
	f.Add(record)
	f.Add(slices.Concat(record[:84], []byte{0x80}, record[85:])) // a negative length as a 32-bit int
	f.Fuzz(func(t *testing.T, b []byte) {
		var m message.Message
		var size int
		var err error
		requireAllocatesAtMost(t, 4096+2*len(b), func() { m, size, err = message.Decode(b) })
		if err != nil {
			return
		}
		_, _, err = message.Decode(b[:size-1])
		require.Error(t, err, "a truncated record")
		written, err := m.Append(nil)
		if err != nil {
			require.ErrorIs(t, err, message.ErrTooLong)
			return
		}
		require.Equal(t, b[84:size], written[84:], "the body, the topic and the properties")
		cleared := slices.Clone(b)
		message.ClearLayoutFlags(cleared)
		want, _, _ := message.Decode(cleared)
		got, _, err := message.Decode(written)
		require.NoError(t, err)
		require.Equal(t, want, got)
	})
}

// FuzzProperties checks that whatever a producer sends, the broker can set or remove a property
// without changing another. A delayed message's destination depends on that.
func FuzzProperties(f *testing.F) {
	f.Add("REAL_TOPIC\x01a\x02\x02REAL_TOPIC\x02KEYS\x01b\x01c")
	f.Fuzz(func(t *testing.T, text string) {
		others := func(p message.Properties) (all []string) {
			for name, value := range p.All() {
				if name != message.RealTopic {
					all = append(all, name, value)
				}
			}
			return all
		}
		p := message.Properties(text)
		for _, value := range []string{"orders", ""} {
			changed := p.With(message.RealTopic, value)
			require.Equal(t, value, changed.Get(message.RealTopic))
			require.Equal(t, others(p), others(changed))
			require.True(t, changed == "" || strings.HasSuffix(string(changed), message.ValueEnd))
		}
	})
}
