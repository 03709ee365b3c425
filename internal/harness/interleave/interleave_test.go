package interleave_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/interleave"
	"github.com/ledgerkv/ledgerkv/internal/harness/interleave/atomic"
	"github.com/ledgerkv/ledgerkv/internal/harness/interleave/sync"
)

func TestSchedulerTriesEveryOrder(t *testing.T) { tryCases(t, interleave.RunCases) }

// tryCases passes cases to run. They import the scheduling points, so they also work without a rebuild.
func tryCases(t *testing.T, run func(*testing.T, ...interleave.Case)) {
	seen := map[int64]int{}
	run(t,
		interleave.Case{Name: "an update is lost", Switches: 1, Try: func(t *testing.T, together func(...func())) {
			var n atomic.Int64
			add := func() { n.Store(n.Load() + 1) }
			together(add, add)
			seen[n.Load()]++
		}},
		interleave.Case{Name: "and was found", Try: func(t *testing.T, _ func(...func())) {
			require.NotZero(t, seen[1], "one of the two was lost in none of the orders")
			require.NotZero(t, seen[2])
		}},
		interleave.Case{Name: "a lock keeps others out", Switches: 2, Try: func(t *testing.T, together func(...func())) {
			var mu sync.Mutex
			var n atomic.Int64
			add := func() {
				mu.Lock()
				defer mu.Unlock()
				n.Store(n.Load() + 1)
			}
			together(add, add, add)
			require.EqualValues(t, 3, n.Load())
		}},
		interleave.Case{
			Name:     "who waits for a channel or for time lets others go",
			Switches: 1,
			Try: func(t *testing.T, together func(...func())) {
				var n atomic.Int64
				done := make(chan struct{})
				together(func() {
					time.Sleep(time.Hour)
					n.Add(1)
					close(done)
				}, func() {
					<-done
					n.Add(1)
				})
				require.EqualValues(t, 2, n.Load())
			},
		},
		interleave.Case{Name: "a pool gives back what came last", Switches: 1, Try: func(t *testing.T, together func(...func())) {
			pool := sync.Pool{New: func() any { return new(int) }}
			x := pool.Get()
			pool.Put(x)
			require.Same(t, x, pool.Get())
			require.NotSame(t, x, pool.Get())
		}},
	)
}
