package streamindex

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMessagesAreReadInRunsAndVerified(t *testing.T) {
	for name, c := range map[string]struct{ count, size, gap, peeks int }{
		"adjacent":    {count: 500, size: 1000, gap: 100, peeks: 3},
		"interleaved": {count: 300, size: 1000, gap: maxGap + 1, peeks: 300},
		"large":       {count: 3, size: scratchBytes + 1, peeks: 3},
		"empty":       {count: 3, peeks: 1},
	} {
		t.Run(name, func(t *testing.T) {
			l := &memoryLog{}
			var want [][]byte
			for i := range c.count {
				want = append(want, bytes.Repeat([]byte{byte(i)}, c.size))
				l.append(want[i], 1)
				l.write(make([]byte, c.gap))
			}
			rows := l.stream.Pending
			messages, err := Messages(l, rows)
			require.NoError(t, err)
			require.Equal(t, c.peeks, l.peeks)
			_, err = Messages(l, rows[1:]) // It reuses the buffer.
			require.NoError(t, err)
			require.Equal(t, want, messages)
			require.Equal(t, c.size, cap(messages[0]))
			if c.size == 0 {
				return
			}

			l.bytes[rows[1].end()-1] ^= 1
			_, err = Messages(l, rows)
			require.ErrorIs(t, err, ErrDamaged)
			l.base = rows[1].Position
			_, err = Messages(l, rows)
			require.ErrorIs(t, err, errTrimmed)
		})
	}
}
