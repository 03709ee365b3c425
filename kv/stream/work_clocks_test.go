package stream_test

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/stream"
	"github.com/ledgerkv/ledgerkv/node"
)

const year = 365 * 24 * time.Hour

// clockError is how far the wall clock of node 0, the first leader, is ahead.
type clockError struct{ atomic.Int64 }

func (e *clockError) set(d time.Duration) { e.Store(int64(d)) }

// jump makes the clock right, or wrong by 5 seconds to 21 years.
func (e *clockError) jump(r *rand.Rand) {
	e.set(time.Duration(r.IntN(3)-1) * (5 * time.Second << r.IntN(28)))
}

func (e *clockError) configure(i int, opts *kv.HostOptions) {
	if i == 0 {
		opts.Node.Clock = shiftedClock{opts.Node.Clock, e}
	}
}

type shiftedClock struct {
	node.Clock
	by *clockError
}

func (c shiftedClock) Wall() int64 { return c.Clock.Wall() + c.by.Load() }

// withLogAhead runs a test on a single node, whose clock was ahead for one write.
func withLogAhead(t *testing.T, lead time.Duration, test func(fixture)) {
	synctest.Test(t, func(t *testing.T) {
		var wrong clockError
		store := kvtest.NewWith(t, 1, kvtest.Options{Configure: wrong.configure}).Store(0)
		wrong.set(lead)
		_, err := store.Put(t.Context(), []byte("k"), nil)
		require.NoError(t, err)
		wrong.set(0)
		test(fixture{t, t.Context(), store})
	})
}

// requireOneRunsIn checks that the next job commits after d, and no other.
func (f fixture) requireOneRunsIn(d time.Duration) {
	f.Helper()
	before := len(f.bodies("out"))
	time.Sleep(d - 100*time.Millisecond)
	require.Len(f, f.bodies("out"), before, "the job is early")
	time.Sleep(300 * time.Millisecond)
	require.Len(f, f.bodies("out"), before+1, "the job is late")
}

func TestDelaysEndInTimeWhileTheLogIsAhead(t *testing.T) {
	withLogAhead(t, year, func(f fixture) {
		stop := f.work(stream.WorkOptions{}, commitJob)
		f.enqueue(0, 1, stream.At(time.Now().Add(2*time.Second)))
		f.requireOneRunsIn(2 * time.Second)

		f.enqueue(1, 2, stream.After(3*time.Second), stream.Key("k"))
		time.Sleep(time.Second)
		stop()
		f.work(stream.WorkOptions{}, commitJob)
		f.requireOneRunsIn(2 * time.Second)
	})
}

func TestADelayThatOutlastsTheLogsLeadEndsInTime(t *testing.T) {
	withLogAhead(t, 3*time.Second, func(f fixture) {
		f.work(stream.WorkOptions{}, commitJob)
		f.enqueue(0, 1, stream.After(4*time.Second))
		f.requireOneRunsIn(4 * time.Second)
	})
}

// The second scheduler finds what it would find if the first one's clock had been 5 s slow.
func TestADelayThatASlowClockHasPlannedIsNotEarly(t *testing.T) {
	withLogAhead(t, 5*time.Second, func(f fixture) {
		stop := f.work(stream.WorkOptions{}, commitJob)
		f.enqueue(0, 1, stream.After(4*time.Second))
		time.Sleep(time.Second)
		stop()
		time.Sleep(5 * time.Second)
		f.work(stream.WorkOptions{}, commitJob)
		f.requireOneRunsIn(3 * time.Second)
	})
}

// checkTimes checks the time, the look-up and the delay of a message while one clock jumps.
func (f fixture) checkTimes(wrong *clockError, r *rand.Rand) {
	timed := stream.New[int]("timed")
	ran := make(chan time.Time, 1)
	stop := f.background(func(ctx context.Context) error {
		return timed.Work(ctx, f.db, "c", stream.WorkOptions{Logger: quiet}, func(context.Context, stream.Job[int]) error {
			ran <- time.Now()
			return nil
		})
	})
	defer stop()
	const delay, margin = time.Second, 200 * time.Millisecond
	for i := range 3 {
		wrong.jump(r)
		sent := time.Now()
		require.NoError(f, kv.Update(f.ctx, f.db, func(tx *kv.Tx) error {
			timed.Append(tx, i, stream.After(delay))
			return nil
		}))
		wrong.jump(r)
		require.WithinDuration(f, sent, f.messages("timed")[i].Time, margin)
		offset, err := f.db.Stream("timed").OffsetAt(f.ctx, sent.Add(-margin))
		require.NoError(f, err)
		require.EqualValues(f, i, offset)
		time.Sleep(delay + margin)
		require.Len(f, ran, 1, "the job is late")
		require.WithinDuration(f, sent.Add(delay), <-ran, margin)
	}
}

var clockSeeds = flag.Uint64("clock-seeds", 1, "how many seeds TestWorkWhileOneClockJumps runs")

// Without the load and the faults of workUnderFaults, a seed is much cheaper.
func TestWorkWhileOneClockJumps(t *testing.T) {
	for seed := uint64(1); seed <= *clockSeeds; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := rand.New(rand.NewPCG(seed, 0))
				var wrong clockError
				wrong.jump(r)
				cluster := kvtest.NewWith(t, 3, kvtest.Options{Seed: seed, Configure: wrong.configure})
				cluster.SetLeader(r.IntN(2))
				time.Sleep(2 * time.Second) // A node that has just started knows only some of the clocks.
				fixture{t, t.Context(), cluster.Store(r.IntN(3))}.checkTimes(&wrong, r)
			})
		})
	}
}
