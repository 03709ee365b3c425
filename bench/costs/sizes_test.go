package costs

import (
	"crypto/rand"
	"flag"
	"fmt"
	"log/slog"
	"runtime"
	"runtime/metrics"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/kv"
)

var puts = flag.Int("puts", 2, "how many values TestLargeValues puts")

func open(t *testing.T, engine kv.EngineKind) *kv.Store {
	store, err := kv.Open(kv.Options{Dir: t.TempDir(), Engine: engine, Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, store.Close()) })
	return store
}

// liveHeap returns the bytes that the last garbage collection has found in use.
func liveHeap() uint64 {
	samples := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(samples)
	return samples[0].Value.Uint64()
}

func TestLargeValues(t *testing.T) {
	for _, engine := range []kv.EngineKind{kv.BTree, kv.Pebble} {
		t.Run(fmt.Sprint(engine), func(t *testing.T) {
			store := open(t, engine)
			key := []byte("large")
			value := make([]byte, 4_000_000)
			runtime.GC()
			before := liveHeap()
			peak := before
			for range *puts {
				_, _ = rand.Read(value)
				_, err := store.Put(t.Context(), key, value)
				require.NoError(t, err)
				peak = max(peak, liveHeap())
			}
			item, err := store.Get(t.Context(), key)
			require.NoError(t, err)
			require.Equal(t, value, item.Value)
			t.Logf("the live heap has grown by %d MB at its peak", (peak-before)/1e6)
		})
	}
}

func TestManyStreams(t *testing.T) {
	const streams = 1000
	store := open(t, kv.BTree)
	err := kv.Update(t.Context(), store, func(tx *kv.Tx) error {
		for i := range streams {
			tx.Append(fmt.Sprintf("stream%04d", i), []byte("message"))
		}
		return nil
	})
	require.NoError(t, err)

	export, err := bridge.Group(store.Group()).Export(t.Context())
	require.NoError(t, err)
	defer export.Close()
	snapshot, err := export.NewSnapshot(t.Context())
	require.NoError(t, err)
	require.NoError(t, snapshot.Close())
	size := store.Group().SnapshotBytes()
	require.InDelta(t, 110, size/streams, 10, "docs/operations/disk-space.md states the bytes per stream")
	t.Logf("a snapshot of %d streams has %d KB", streams, size/1000)
}
