package ours

import (
	"fmt"
	"runtime/metrics"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

// storeWithRows opens a single node on Pebble, and fills the table rows.
func storeWithRows(b *testing.B, count int) *kv.Store {
	store, err := kv.Open(kv.Options{Dir: b.TempDir(), Engine: kv.Pebble})
	require.NoError(b, err)
	b.Cleanup(func() { require.NoError(b, store.Close()) })
	for first := 0; first < count; first += 1000 {
		require.NoError(b, kv.Update(b.Context(), store, func(tx *kv.Tx) error {
			for i := first; i < first+1000; i++ {
				rows.Put(tx, fmt.Sprintf("%08d", i), row{Owner: fmt.Sprint(i % 1000), State: "queued"})
			}
			return nil
		}))
	}
	return store
}

// BenchmarkTableTTL compares puts with and without a TTL.
func BenchmarkTableTTL(b *testing.B) {
	for _, callersPerCore := range []int{1, 32} {
		for _, ttl := range []time.Duration{0, time.Hour} {
			b.Run(fmt.Sprintf("callers-per-core=%d/ttl=%v", callersPerCore, ttl), func(b *testing.B) {
				on := rows.On(storeWithRows(b, 10_000))
				var puts atomic.Int64
				b.SetParallelism(callersPerCore)
				b.ResetTimer()
				b.RunParallel(func(pb *testing.PB) {
					for pb.Next() {
						key := fmt.Sprintf("%08d", puts.Add(1)%10_000)
						assert.NoError(b, on.PutWith(b.Context(), key, row{State: "done"}, table.PutOptions{TTL: ttl}))
					}
				})
			})
		}
	}
}

// BenchmarkTablePrepare measures a migration and the build of an index, and the peak of the live heap.
func BenchmarkTablePrepare(b *testing.B) {
	for _, count := range []int{100_000, 1_000_000} {
		b.Run(fmt.Sprint("rows=", count), func(b *testing.B) {
			for b.Loop() {
				store := storeWithRows(b, count)
				next := table.New[string, row]("rows").Migrate("cost", func(_ string, r *row) error {
					r.Cost++
					return nil
				})
				measurePrepare(b, "migrate", store, next, count)
				table.Index(next, "owner", func(r row) string { return r.Owner })
				measurePrepare(b, "index", store, next, count)
			}
		})
	}
}

func measurePrepare(b *testing.B, name string, store *kv.Store, t table.Any, count int) {
	var peak uint64
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	opts := table.PrepareOptions{Progress: func(string, int) {
		metrics.Read(live)
		peak = max(peak, live[0].Value.Uint64())
	}}
	began := time.Now()
	require.NoError(b, table.PrepareWith(b.Context(), store, opts, t))
	b.ReportMetric(float64(time.Since(began).Microseconds())/float64(count), name+"-µs/row")
	b.ReportMetric(float64(peak>>20), name+"-MiB")
}
