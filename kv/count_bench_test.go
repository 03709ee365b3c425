package kv

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// BenchmarkCountingAGet reports what counting adds to the cheapest call, a local get from a B-tree.
// Short runs with and without it alternate, and their medians are compared.
func BenchmarkCountingAGet(b *testing.B) {
	counted, err := Open(Options{Dir: b.TempDir(), Logger: slog.New(slog.DiscardHandler)})
	require.NoError(b, err)
	defer counted.Close()
	ctx, keys := context.Background(), make([][]byte, 100_000)
	for i := range keys {
		keys[i] = fmt.Appendf(nil, "key%013d", i*7919%len(keys))
	}
	for batch := range slices.Chunk(keys, 100) {
		var puts []model.Op
		for _, key := range batch {
			puts = append(puts, model.Put(key, make([]byte, 100)))
		}
		_, err := counted.Txn(ctx, model.Do(puts...))
		require.NoError(b, err)
	}
	const run = 200
	var times [2][]time.Duration
	attached, err := Attach(counted.Group()) // It has no host that could count.
	require.NoError(b, err)
	stores := [2]*Store{counted, attached}
	for i := range 2 * max(b.N, 1) {
		which, start := (i+i*run/len(keys))%2, time.Now() // each gets all keys in turn
		for _, key := range keys[i*run%len(keys):][:run] {
			if _, err := stores[which].GetWith(ctx, key, GetOptions{Level: Local}); err != nil {
				b.Fatal(err)
			}
		}
		times[which] = append(times[which], time.Since(start))
	}
	for which, unit := range []string{"ns/counted", "ns/uncounted"} {
		slices.Sort(times[which])
		b.ReportMetric(float64(times[which][len(times[which])/2])/run, unit)
	}
}
