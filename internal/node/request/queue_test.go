package request

import (
	"context"
	"math"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

func TestTheLastCallerThatWakesUpWakesTheRaftLoop(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var pool Pool
		var wakes atomic.Int64
		q := Queue{Limit: 1 << 20, Wake: func() { wakes.Add(1) }}
		push := func() *Pending {
			p := pool.Get(raft.KindData, []byte("x"), 0)
			_, err := q.Push(p)
			require.NoError(t, err)
			return p
		}
		for range 100 {
			// One caller waits, one never does, one has given up, and one gives up as it is answered.
			early, cancelEarly := context.WithCancel(t.Context())
			late, cancelLate := context.WithCancel(t.Context())
			push()
			for _, ctx := range []context.Context{t.Context(), early, late} {
				go push().Wait(ctx)
			}
			batch := q.Take(math.MaxUint64, math.MaxUint32)
			cancelEarly()
			synctest.Wait()
			require.False(t, q.Waking())

			q.BeginWaking()
			cancelLate()
			for _, p := range batch {
				p.Complete(model.Proposed{}, nil)
			}
			push()
			require.Zero(t, wakes.Load())
			q.EndWaking()
			synctest.Wait()
			require.False(t, q.Waking())
			require.EqualValues(t, 1, wakes.Swap(0))
			q.Take(math.MaxUint64, math.MaxUint32)
		}
	})
}
