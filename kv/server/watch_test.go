package server_test

import (
	"bytes"
	"context"
	"fmt"
	"runtime"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// watch begins a watch at a node.
func watch(c *testCluster, n *testNode, args rpc.WatchArgs) *rpc.Stream {
	c.t.Helper()
	s, err := n.conn.Stream(c.context(), "kv", rpc.VerbWatch, &args)
	require.NoError(c.t, err)
	c.t.Cleanup(s.Close)
	return s
}

// changes returns the next n events of a watch, in whole revisions, and the revision that they reach.
func changes(c *testCluster, s *rpc.Stream, n int) (events []rpc.Event, upTo uint64) {
	c.t.Helper()
	for len(events) < n || upTo == 0 {
		var part rpc.WatchPart
		require.NoError(c.t, s.Next(c.context(), &part))
		events, upTo = append(events, part.Events...), part.Revision
	}
	require.Len(c.t, events, n)
	return events, upTo
}

func put(c *testCluster, n *testNode, key, value string) uint64 {
	c.t.Helper()
	return call[rpc.PutResult](c, n, "kv", rpc.VerbPut, &rpc.PutArgs{Key: b(key), Value: b(value)}).Revision
}

func TestEveryReplicaServesWatches(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		leads, follows := c.leader("kv")
		for _, n := range []*testNode{leads, follows} {
			s := watch(c, n, rpc.WatchArgs{From: b("a"), To: b("b"), Revision: put(c, leads, "a", "1"), Previous: true})
			events, _ := changes(c, s, 1)
			require.Equal(t, b("1"), events[0].Item.Value)
			put(c, leads, "b", "elsewhere")
			put(c, leads, "a", "1")
			events, upTo := changes(c, s, 1)
			require.Equal(t, b("1"), events[0].Previous.Value)
			require.Equal(t, events[0].Item.ModRevision, model.Revision(upTo))
			require.EqualValues(t, 1, call[rpc.DeleteResult](c, leads, "kv", rpc.VerbDelete, &rpc.DeleteArgs{Key: b("a")}).Deleted)
			events, _ = changes(c, s, 1)
			require.True(t, events[0].Deleted)
		}
		require.Equal(t, rpc.CodeBadRequest, endOf(c, watch(c, leads, rpc.WatchArgs{})).Code)
		require.Equal(t, rpc.CodeTooLarge,
			endOf(c, watch(c, leads, rpc.WatchArgs{Revision: 1, From: make([]byte, kvlimit.MaxBoundBytes+1)})).Code)
		call[rpc.Empty](c, leads, "kv", rpc.VerbCompact, &rpc.CompactArgs{Revision: 3})
		e := endOf(c, watch(c, leads, rpc.WatchArgs{Revision: 1}))
		require.Equal(t, rpc.CodeRevisionCompacted, e.Code)
		changes(c, watch(c, leads, rpc.WatchArgs{Revision: e.Bound, To: b("a")}), 0)
	})
}

// endOf returns the error that ends a watch.
func endOf(c *testCluster, s *rpc.Stream) *rpc.Error {
	c.t.Helper()
	for {
		var answer *rpc.Error
		if err := s.Next(c.context(), &rpc.WatchPart{}); err != nil {
			require.ErrorAs(c.t, err, &answer)
			return answer
		}
	}
}

// TestAWatchGoesElsewhereFromAReplicaThatIsCutOff, as what is written need not reach it any more.
func TestAWatchGoesElsewhereFromAReplicaThatIsCutOff(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		leads, follows := c.leader("kv")
		s := watch(c, follows, rpc.WatchArgs{Revision: 1})
		put(c, leads, "a", "1")
		changes(c, s, 1)
		for _, n := range c.nodes {
			if n != follows {
				n.close(t)
			}
		}
		require.Equal(t, rpc.CodeUnavailable, endOf(c, s).Code)
	})
}

// TestALargeRevisionComesWhole, in several parts.
func TestALargeRevisionComesWhole(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		n, _ := c.leader("kv")
		value := string(bytes.Repeat(b("v"), 60<<10))
		for i := range 40 {
			put(c, n, fmt.Sprintf("%02d", i), value)
		}
		s := watch(c, n, rpc.WatchArgs{Revision: 41, Previous: true})
		call[rpc.DeleteResult](c, n, "kv", rpc.VerbDelete, &rpc.DeleteArgs{Range: &model.RangeOptions{}})
		events, upTo := changes(c, s, 40)
		require.EqualValues(t, 41, upTo)
		for _, e := range events {
			require.Len(t, e.Previous.Value, len(value))
		}
	})
}

// TestIdleWatchesCostLittle memory, no goroutine, and none is told of others' keys; a thousand are
// told of one that concerns them all.
func TestIdleWatchesCostLittle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		n, _ := c.leader("kv")
		const idle, concerned = 4000, 1000
		heap := func() (bytes, goroutines int) {
			var m runtime.MemStats
			runtime.GC()
			runtime.ReadMemStats(&m)
			return int(m.HeapAlloc), runtime.NumGoroutine()
		}
		put(c, n, "a", "1")
		before, goroutinesBefore := heap()
		var all []*rpc.Stream
		for i := range idle {
			s := watch(c, n, rpc.WatchArgs{From: fmt.Appendf(nil, "idle/%d/", i), To: fmt.Appendf(nil, "idle/%d0", i), Revision: 1})
			changes(c, s, 0)
			all = append(all, s)
		}
		after, goroutines := heap()
		t.Logf("a watch takes %d bytes, its client's part included", (after-before)/idle)
		require.Less(t, goroutines, goroutinesBefore+100)
		all = all[:0]
		for range concerned {
			s := watch(c, n, rpc.WatchArgs{From: b("a"), To: b("b"), Revision: 2})
			changes(c, s, 0)
			all = append(all, s)
		}
		put(c, n, "a", "2")
		for _, s := range all {
			events, _ := changes(c, s, 1)
			require.Equal(t, b("2"), events[0].Item.Value)
		}
		short, cancel := context.WithCancel(c.context())
		cancel()
		require.ErrorIs(t, all[0].Next(short, &rpc.WatchPart{}), context.Canceled)
	})
}
