package pebble

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheWriteBufferIsCopiedOnlyWhileItIsSmall(t *testing.T) {
	b := writeBuffer{limit: 8 << 20}
	records := make([]byte, 10_000)
	b.add(records)
	require.Less(t, cap(b.records), b.limit/16, "an idle store keeps a small buffer")

	copied := 0
	for len(b.records) < b.limit {
		length, capacity := len(b.records), cap(b.records)
		b.add(records)
		if cap(b.records) != capacity {
			copied += length
		}
	}
	require.Less(t, copied, b.limit/2)
	require.LessOrEqual(t, cap(b.records), 2*b.limit, "or a drain would not keep it")
}
