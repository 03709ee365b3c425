package kv_test

import (
	"context"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"log/slog"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/testproc"
	"github.com/ledgerkv/ledgerkv/kv"
)

// benchPeers returns three members with free ports.
func benchPeers(b *testing.B) (peers []kv.Peer) {
	for i := range 3 {
		peers = append(peers, kv.Peer{ID: kv.NodeID(fmt.Sprintf("n%d", i+1)), Address: testproc.Address(b)})
	}
	return peers
}

// benchCluster opens three nodes in this process, and returns the leader. They use TCP on loopback
// and the file system of the test's directory. Every write is flushed on a quorum before it is
// acknowledged.
func benchCluster(b *testing.B, engine kv.EngineKind) *kv.Store {
	dir := b.TempDir()
	peers := benchPeers(b)
	var stores []*kv.Store
	for _, p := range peers {
		s, err := kv.Open(kv.Options{Dir: fmt.Sprintf("%s/%s", dir, p.ID), Node: p.ID, Peers: peers, Engine: engine,
			Logger: slog.New(slog.NewTextHandler(io.Discard, nil))})
		require.NoError(b, err)
		b.Cleanup(func() { s.Close() })
		stores = append(stores, s)
	}
	// The first to become ready ends the wait of all.
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	ready := make(chan *kv.Store, len(stores))
	var waits sync.WaitGroup
	for _, s := range stores {
		waits.Add(1)
		go func() {
			defer waits.Done()
			for role := s.Group().Role(); ; {
				if role.Ready {
					ready <- s
					return
				}
				var err error
				if role, err = s.Group().AwaitRole(ctx, role.Seq); err != nil {
					return
				}
			}
		}()
	}
	var leader *kv.Store
	select {
	case leader = <-ready:
	case <-ctx.Done():
	}
	cancel()
	waits.Wait()
	require.NotNil(b, leader, "no leader within a minute")
	return leader
}

// BenchmarkCluster puts 16-byte keys (100,000 of them) and 128-byte values from so many writers at
// a time. It reports puts a second and the median and 99th percentile of their latency besides.
func BenchmarkCluster(b *testing.B) {
	for _, engine := range []kv.EngineKind{kv.BTree, kv.Pebble} {
		for _, writers := range []int{1, 64, 256, 1024} {
			b.Run(fmt.Sprintf("engine=%s/writers=%d", engine, writers), func(b *testing.B) {
				store := benchCluster(b, engine)
				b.ReportAllocs()
				b.ResetTimer()
				latencies := put(b, store, writers)
				b.StopTimer()
				slices.Sort(latencies)
				b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "puts/s")
				b.ReportMetric(float64(latencies[len(latencies)/2].Microseconds()), "p50-µs")
				b.ReportMetric(float64(latencies[len(latencies)*99/100].Microseconds()), "p99-µs")
			})
		}
	}
}

// BenchmarkClusterBesideComputation is BenchmarkCluster for 64 writers in a process that has other
// things to do on all processors, as those that embed a store may. What counts is that puts go on,
// each after a few turns in the queue for a processor.
func BenchmarkClusterBesideComputation(b *testing.B) {
	store := benchCluster(b, kv.BTree)
	stop := make(chan struct{})
	var others sync.WaitGroup
	defer others.Wait()
	defer close(stop)
	for range 4 * runtime.GOMAXPROCS(0) {
		others.Go(func() {
			for sum := uint32(0); ; {
				select {
				case <-stop:
					return
				default:
					sum = crc32.Update(sum, crc32.IEEETable, make([]byte, 1<<20))
				}
			}
		})
	}
	b.ResetTimer()
	latencies := put(b, store, 64)
	b.StopTimer()
	slices.Sort(latencies)
	b.ReportMetric(float64(latencies[len(latencies)/2].Microseconds()), "p50-µs")
	b.ReportMetric(float64(latencies[len(latencies)-1].Microseconds()), "max-µs")
}

// put divides b.N puts among writers and returns every put's latency.
func put(b *testing.B, store *kv.Store, writers int) []time.Duration {
	const keys = 100_000
	latencies := make([]time.Duration, b.N)
	var next atomic.Int64
	var group sync.WaitGroup
	value := make([]byte, 128)
	for range writers {
		group.Add(1)
		go func() {
			defer group.Done()
			key := make([]byte, 16)
			for i := next.Add(1); i <= int64(b.N); i = next.Add(1) {
				binary.BigEndian.PutUint64(key[8:], uint64(i*7919%keys))
				start := time.Now()
				if _, err := store.Put(context.Background(), key, value); err != nil {
					b.Error(err)
					return
				}
				latencies[i-1] = time.Since(start)
			}
		}()
	}
	group.Wait()
	return latencies
}

// BenchmarkClusterGet reads linearizably, 256 readers at the leader.
func BenchmarkClusterGet(b *testing.B) {
	const keys = 1000
	store := benchCluster(b, kv.BTree)
	key := func(i int64) []byte { return binary.BigEndian.AppendUint64(make([]byte, 8, 16), uint64(i%keys)) }
	for i := range int64(keys) {
		if _, err := store.Put(b.Context(), key(i), make([]byte, 128)); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportAllocs()
	b.ResetTimer()
	var next atomic.Int64
	var readers sync.WaitGroup
	for range 256 {
		readers.Go(func() {
			for i := next.Add(1); i <= int64(b.N); i = next.Add(1) {
				if _, err := store.Get(b.Context(), key(i)); err != nil {
					b.Error(err)
					return
				}
			}
		})
	}
	readers.Wait()
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "gets/s")
}
