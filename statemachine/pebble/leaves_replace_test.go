package pebble

import (
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAWriteFindsTheOnlyLeafWhileAReaderReplacesIt(t *testing.T) {
	t.Parallel()
	x := leafIndex{memory: new(leafMemory)}
	key := []byte("k")
	x.add(&leaf{keyRange: keyRange{from: []byte{}}})
	var done atomic.Bool
	var reader sync.WaitGroup
	defer reader.Wait()
	reader.Go(func() {
		defer done.Store(true)
		for range 20_000 {
			x.mu.Lock()
			x.replace(x.covering(key), false)
			x.mu.Unlock()
		}
	})
	for !done.Load() {
		require.True(t, x.covers(key))
	}
}
