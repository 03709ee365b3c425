package store_test

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/store/history"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// fastClock is a clock on which a test lets hours pass.
type fastClock struct {
	start  time.Time
	passed atomic.Int64
}

func (c *fastClock) Monotonic() raft.Monotonic {
	return raft.Monotonic(time.Since(c.start)) + raft.Monotonic(c.passed.Load())
}
func (c *fastClock) Wall() int64          { return time.Now().UnixNano() }
func (c *fastClock) pass(d time.Duration) { c.passed.Add(int64(d)) }

// besideLogs opens the group of a store on a node, as a program does that has logs there as well.
func besideLogs(t *testing.T) (*node.Node, *node.Group, *fastClock) {
	clock := &fastClock{start: time.Now()}
	n, err := node.Open(node.Options{Dir: t.TempDir(), Clock: clock, Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, n.Close()) })
	f, err := kv.NewFactory(kv.BTree, kv.EngineOptions{})
	require.NoError(t, err)
	g, err := n.OpenGroup(node.GroupOptions{ID: 1, Name: "meta", Factory: f})
	require.NoError(t, err)
	return n, g, clock
}

// overwrite puts the same key every hour until the store has compacted something, for at most the
// given number of hours, and returns the revisions.
func overwrite(t *testing.T, s *kv.Store, clock *fastClock, hours int) (written []kv.Revision, forgotten kv.Revision) {
	for range hours {
		rev, err := s.Put(t.Context(), []byte("k"), []byte("v"))
		require.NoError(t, err)
		written = append(written, rev)
		clock.pass(time.Hour)
		status, err := s.Status(t.Context())
		require.NoError(t, err)
		if status.Compacted > 0 {
			return written, status.Compacted
		}
	}
	return written, 0
}

// manyHours are enough for a store to forget something that forgets at all, whenever its node gets
// to it.
const manyHours = 1 << 20

// A store beside logs forgets its history as one does that has a node of its own.
func TestAnAttachedStoreForgetsItsHistory(t *testing.T) {
	t.Parallel()
	_, g, clock := besideLogs(t)
	s, err := kv.Attach(g)
	require.NoError(t, err)
	written, forgotten := overwrite(t, s, clock, 10_000)
	require.NotZero(t, forgotten, "%d hours have passed", len(written))
	item, err := s.Get(t.Context(), []byte("k"))
	require.NoError(t, err)
	require.Equal(t, written[len(written)-1], item.ModRevision)
}

// A program that calls KeepHistory after Attach gets the limits that it asked for. Programs written
// before there were default limits do that.
func TestKeepHistoryTakesTheDefaultsPlace(t *testing.T) {
	t.Parallel()
	_, g, clock := besideLogs(t)
	s, err := kv.Attach(g)
	require.NoError(t, err)
	over, cancel := context.WithCancel(t.Context())
	cancel()
	require.ErrorIs(t, s.KeepHistory(over, 24*time.Hour, 0), context.Canceled)
	_, err = kv.Attach(g) // another caller uses the store, too
	require.NoError(t, err)
	_, forgotten := overwrite(t, s, clock, 100)
	require.Zero(t, forgotten, "nothing is forgotten between two calls")

	ended := make(chan error)
	asked, cancel := context.WithCancel(t.Context())
	go func() { ended <- s.KeepHistory(asked, 24*time.Hour, 0) }()
	written, forgotten := overwrite(t, s, clock, manyHours)
	require.GreaterOrEqual(t, len(written), 24)
	require.LessOrEqual(t, forgotten, written[len(written)-24])
	cancel()
	require.ErrorIs(t, <-ended, context.Canceled)
}

// Attach keeps the limits that a group already has, as from its host.
func TestAStoreIsAttachedSeveralTimes(t *testing.T) {
	t.Parallel()
	_, g, clock := besideLogs(t)
	_, err := history.MaintainerOf(bridge.Group(g), -1, 0, nil)
	require.NoError(t, err)
	s, err := kv.Attach(g)
	require.NoError(t, err)
	_, forgotten := overwrite(t, s, clock, 100)
	require.Zero(t, forgotten)

	_, err = history.MaintainerOf(bridge.Group(g), 24*time.Hour, 0, nil)
	require.NoError(t, err)
	written, forgotten := overwrite(t, s, clock, manyHours)
	require.GreaterOrEqual(t, len(written), 24)
	require.LessOrEqual(t, forgotten, written[len(written)-24])
}

// A call of KeepHistory ends with the replica, be it closed or broken, and says why.
func TestKeepHistoryEndsWithTheReplica(t *testing.T) {
	t.Parallel()
	_, g, _ := besideLogs(t)
	s, err := kv.Attach(g)
	require.NoError(t, err)
	ended := make(chan error)
	go func() { ended <- s.KeepHistory(t.Context(), time.Hour, 0) }()
	broken := g.Fail(context.DeadlineExceeded)
	require.ErrorIs(t, <-ended, broken)
	require.ErrorIs(t, s.KeepHistory(t.Context(), time.Hour, 0), broken)
}
