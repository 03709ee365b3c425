package kv

import (
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// steppedClock is time that a test advances.
type steppedClock struct{ now time.Duration }

func (c *steppedClock) Monotonic() raft.Monotonic { return raft.Monotonic(c.now) }
func (c *steppedClock) Wall() int64               { return int64(c.now) }

// With slow commits an entry of the lease clock is in flight most of the time, and the node takes
// only one entry of the maintainer at a time.
func TestHistoryIsCompactedWhileClockEntriesAreInFlight(t *testing.T) {
	t.Parallel()
	const tick, keep = 10 * time.Millisecond, 2 * time.Second
	for _, flushTicks := range []int{5, 15, 19, 20, 30, 40} {
		clock, log := &steppedClock{}, slog.New(slog.DiscardHandler)
		n, err := instance.Open(config.Options{Dir: "data", FS: disk.New(1), Clock: clock, Manual: true, Seed: 1, Logger: log})
		require.NoError(t, err)
		factory, err := NewFactory(BTree, EngineOptions{Logger: log})
		require.NoError(t, err)
		g, err := n.OpenGroup(config.GroupOptions{ID: 1, Name: "kv", Factory: factory, SegmentSize: 1 << 16})
		require.NoError(t, err)
		_, err = attach(g, AttachOptions{KeepHistory: keep}, nil)
		require.NoError(t, err)

		waited := 0 // ticks for which the syncer has had work
		run := func(d time.Duration) {
			for range d / tick {
				clock.now += tick
				n.Harness().Tick()
				for range 4 {
					for _, l := range n.Harness().Loops() {
						if l.Name() != "syncer" && l.Ready() {
							l.Turn()
						}
					}
				}
				for _, l := range n.Harness().Loops() {
					if l.Name() == "syncer" && l.Ready() {
						if waited++; waited%flushTicks == 0 {
							l.Turn()
						}
					}
				}
			}
		}
		submit := func(body []byte) {
			_, err := g.Append(t.Context(), replica.AppendOptions(node.AppendOptions{Async: true}), body)
			require.NoError(t, err)
			run(time.Second)
		}
		run(3 * time.Second)
		submit(kvmachine.AppendGrant(nil, 1, time.Hour))
		some, _ := kvmachine.HasLeases(kvmachine.Of(g))
		require.True(t, some)
		submit(kvmachine.AppendPut(nil, []byte("k"), []byte("1")))
		submit(kvmachine.AppendPut(nil, []byte("k"), []byte("2")))
		m := kvmachine.Of(g)
		before := m.Leases()[0].Left
		run(keep + 2*time.Second)
		require.Less(t, m.Leases()[0].Left, before-2*time.Second, "the lease clock goes on")
		require.Equal(t, m.Revision(), m.Compacted(), "a flush takes %d ticks", flushTicks)
		require.NoError(t, n.Close())
	}
}
