package overview

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// TestAskedWhileSomebodyLooks: all viewers share one poll per second, and there is none without
// viewers.
func TestAskedWhileSomebodyLooks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var asked atomic.Int64
		w := New(Options{Cluster: "test", Node: "n1", Members: func() []Member { return []Member{{ID: "n1"}} },
			Status: func(context.Context) model.NodeStatus {
				return model.NodeStatus{ID: "n1", Requests: uint64(100 * asked.Add(1))}
			}})
		defer w.Close()
		look := func() *Cluster { return w.Look(t.Context()) }
		time.Sleep(time.Hour)
		require.Zero(t, asked.Load())
		for range 30 {
			var viewers sync.WaitGroup
			for range 5 {
				viewers.Go(func() { look() })
			}
			viewers.Wait()
			time.Sleep(time.Second)
		}
		require.InDelta(t, 30, asked.Load(), 1)
		require.InDelta(t, 100, look().Nodes[0].RequestsPerSecond, 1)
		time.Sleep(time.Hour)
		require.LessOrEqual(t, asked.Load(), int64(42))
		before := asked.Load()
		require.Equal(t, StateReady, look().Nodes[0].State)
		require.Equal(t, before+1, asked.Load(), "it goes on where it ended")
		for range 600 {
			look()
			time.Sleep(time.Second)
		}
		require.LessOrEqual(t, len(look().requests), int(window/interval)+1, "the history is bounded")
	})
}

// TestNobodyWaits: the node's own status hangs. Only the first viewer waits, and only briefly.
func TestNobodyWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := New(Options{Cluster: "test", Node: "n1", Members: func() []Member { return []Member{{ID: "n1"}} },
			Status: func(ctx context.Context) model.NodeStatus {
				<-ctx.Done()
				return model.NodeStatus{ID: "n1"}
			}})
		defer w.Close()
		began := time.Now()
		require.Equal(t, StateUnknown, w.Look(t.Context()).Nodes[0].State)
		require.Equal(t, firstWait, time.Since(began))
		time.Sleep(time.Second)
		began = time.Now()
		w.Look(t.Context())
		require.Zero(t, time.Since(began))
		w.Close()
		w.Look(t.Context())
		require.Zero(t, time.Since(began), "after the end neither")
	})
}

func TestTheFirstLookAfterAPauseShowsNoOldState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var hangs atomic.Bool
		w := New(Options{Cluster: "test", Node: "n1", Members: func() []Member { return []Member{{ID: "n1"}} },
			Status: func(ctx context.Context) model.NodeStatus {
				if hangs.Load() {
					<-ctx.Done()
				}
				return model.NodeStatus{ID: "n1"}
			}})
		defer w.Close()
		require.Equal(t, StateReady, w.Look(t.Context()).Nodes[0].State)
		time.Sleep(time.Hour)
		hangs.Store(true)
		c := w.Look(t.Context())
		require.Equal(t, StateUnknown, c.Nodes[0].State)
		require.WithinDuration(t, time.Now(), c.Time, time.Second)
	})
}
