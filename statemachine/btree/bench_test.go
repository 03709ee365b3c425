package btree_test

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"runtime"
	"runtime/debug"
	"testing"

	"github.com/ledgerkv/ledgerkv/internal/harness/enginetest"
	"github.com/ledgerkv/ledgerkv/statemachine"
	"github.com/ledgerkv/ledgerkv/statemachine/btree"
)

func BenchmarkEngine(b *testing.B) { enginetest.BenchmarkEngine(b, opener{}) }

// heap returns the bytes in use after a garbage collection.
func heap() int64 {
	runtime.GC() // a pool lets go of what it holds at the second collection
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// BenchmarkMemory reports what a key of 16 bytes with a value of 128 bytes and one version takes,
// the key and value included: still in the queue of events, and after compaction.
func BenchmarkMemory(b *testing.B) {
	const n = 200_000
	for range b.N {
		before := heap()
		e := btree.New()
		key, value := make([]byte, 16), make([]byte, 128)
		batch := e.Begin()
		for i := range uint64(n) {
			batch.Advance()
			binary.BigEndian.PutUint64(key[8:], i*0x9e3779b97f4a7c15)
			if _, err := batch.Put(key, value, 0); err != nil {
				b.Fatal(err)
			}
		}
		if err := batch.Commit(1); err != nil {
			b.Fatal(err)
		}
		b.ReportMetric(float64(heap()-before)/n, "bytes/key-with-event")
		compact(b, e, e.Revision(), n)
		b.ReportMetric(float64(heap()-before)/n, "bytes/key")
		runtime.KeepAlive(e)
	}
}

// BenchmarkCollect reports what the garbage collector does for each key and for each further
// version, in nanoseconds of one processor when run with GOMAXPROCS=1. It is what an engine in
// memory costs besides its writes, and what callers wait for.
func BenchmarkCollect(b *testing.B) {
	const keys = 300_000
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	for _, versions := range []int{1, 5} {
		b.Run(fmt.Sprint(versions), func(b *testing.B) {
			e := btree.New()
			key, value := make([]byte, 16), make([]byte, 128)
			for i := 0; i < keys*versions; {
				batch := e.Begin()
				for range 100 {
					n := uint64(i)
					if i >= keys {
						n = rand.Uint64N(keys)
					}
					binary.BigEndian.PutUint64(key[8:], n*0x9e3779b97f4a7c15)
					batch.Advance()
					if _, err := batch.Put(key, value, 0); err != nil {
						b.Fatal(err)
					}
					i++
				}
				if err := batch.Commit(1); err != nil {
					b.Fatal(err)
				}
			}
			runtime.GC()
			for b.Loop() {
				runtime.GC()
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*keys*versions), "ns/version")
			runtime.KeepAlive(e)
		})
	}
}

// compact compacts, and commits as often as it takes to free the given number of versions.
func compact(tb testing.TB, e *btree.Engine, rev statemachine.Revision, versions int) {
	batch := e.Begin()
	if err := batch.Compact(rev); err != nil {
		tb.Fatal(err)
	}
	for range versions/100 + 1 {
		if err := batch.Commit(e.Applied() + 1); err != nil {
			tb.Fatal(err)
		}
		batch = e.Begin()
	}
	if err := batch.Commit(e.Applied() + 1); err != nil {
		tb.Fatal(err)
	}
}
