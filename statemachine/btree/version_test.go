package btree

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

// A freed version may be reused for any size of its class, so a class must have one size.
func TestSizeClasses(t *testing.T) {
	var sizes [classes]int
	for n := headerBytes; n <= maxPooled; n++ {
		class, size := classOf(n)
		if sizes[class] == 0 {
			sizes[class] = size
		}
		if class == unpooled || size != sizes[class] || size < n || size%8 != 0 || size-n > max(15, n/8) {
			t.Fatalf("%d bytes get %d in class %d, which had %d before", n, size, class, sizes[class])
		}
	}
	class, size := classOf(maxPooled + 1)
	require.Equal(t, unpooled, class)
	require.Equal(t, maxPooled+8, size)
}

func TestVersionOwnsKeyAndValue(t *testing.T) {
	for _, keyBytes := range []int{0, 1, 8, 300} {
		for _, valueBytes := range []int{0, 1, 8, 1000, maxPooled} {
			key, value := bytes.Repeat([]byte{'k'}, keyBytes), bytes.Repeat([]byte{'v'}, valueBytes)
			v := newVersion(&statemachine.Item{Key: key, Value: value, Version: 1}, 0)
			want := string(key) + "=" + string(value)
			clear(key)
			clear(value)
			item := v.item()
			require.Equal(t, want, string(item.Key)+"="+string(item.Value))
			require.Equal(t, keyBytes, cap(item.Key), "an append must not write into the version")
			require.Equal(t, valueBytes, cap(item.Value))
			class, _ := classOf(v.size())
			free(v, class)
		}
	}
}
