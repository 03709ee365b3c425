package topics_test

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/ledger/topics"
)

const (
	benchMessages = 1_000_000
	benchQueues   = 10_000
)

func benchQueue(i int) topics.Queue {
	return topics.Queue{Topic: fmt.Sprintf("topic-%04d", i/10), ID: int32(i % 10)}
}

// benchLog is a log on the real file system with a million messages of 200 bytes, each with a key,
// in ten thousand queues.
func benchLog(b *testing.B) *replica {
	o := ledgerOptions(fs.OS)
	o.Dir, o.SegmentSize, o.TailBytes = b.TempDir()+"/group", 64<<20, ledger.DefaultTailBytes
	r := createReplica(b, o)
	b.Cleanup(func() { require.NoError(b, r.l.Close()) })
	order := rand.New(rand.NewPCG(1, 1))
	var offsets [benchQueues]int64
	for i := range benchMessages {
		n := order.IntN(benchQueues)
		q := benchQueue(n)
		r.append(b, 1, int64(i), body(q, offsets[n], []string{fmt.Sprintf("order-%d", i)}, 160))
		offsets[n]++
		if i%4096 == 4095 {
			r.flush(b)
		}
	}
	r.flush(b)
	r.commit(r.l.Last().Index)
	return r
}

// benchIndex opens an index and waits until it has indexed everything.
func benchIndex(b *testing.B, r *replica, o topics.Options) *topics.Index {
	x, err := topics.Open(o)
	require.NoError(b, err)
	require.NoError(b, x.WaitIndexed(b.Context(), r.Applied()))
	return x
}

// BenchmarkIndex indexes the log from its beginning.
func BenchmarkIndex(b *testing.B) {
	r := benchLog(b)
	b.ReportAllocs()
	o := indexOptions(r)
	o.FileBytes, o.Manual = 0, false
	for b.Loop() {
		o.Dir = b.TempDir()
		require.NoError(b, benchIndex(b, r, o).Close())
	}
	b.ReportMetric(float64(b.N)*benchMessages/b.Elapsed().Seconds(), "messages/s")
}

// BenchmarkFind finds random messages: as the index is after it has followed the log, and from
// files alone, as after a restart.
func BenchmarkFind(b *testing.B) {
	r := benchLog(b)
	var queues [benchQueues]topics.Queue
	var sizes [benchQueues]int64
	find := func(x *topics.Index) func(b *testing.B) {
		return func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				n := rand.IntN(benchQueues)
				if _, err := x.At(queues[n], rand.Int64N(sizes[n])); err != nil {
					b.Fatal(err)
				}
			}
		}
	}
	o := indexOptions(r)
	o.Dir, o.FileBytes, o.Manual = b.TempDir(), 0, false
	for _, name := range []string{"followed", "restarted"} {
		x := benchIndex(b, r, o)
		for n := range queues {
			var err error
			queues[n] = benchQueue(n)
			_, sizes[n], err = x.Range(queues[n])
			require.NoError(b, err)
		}
		b.Run(name, find(x))
		b.Logf("%s: %+v", name, x.Status())
		require.NoError(b, x.Close())
	}
}
