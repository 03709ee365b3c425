package kv_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/node"
)

// skippingClock is a clock that a test can advance.
type skippingClock struct {
	node.Clock
	skipped *atomic.Int64
}

func (c skippingClock) Wall() int64 { return c.Clock.Wall() + c.skipped.Load() }

func (c skippingClock) Monotonic() node.Monotonic {
	return c.Clock.Monotonic() + node.Monotonic(c.skipped.Load())
}

// heldBackCluster was just upgraded from entry format 7, and has a message that holds back its log.
type heldBackCluster struct {
	*kvtest.Cluster
	t       *testing.T
	format  uint32
	skipped atomic.Int64
	disks   [3]faultyDisk
}

func newHeldBackCluster(t *testing.T) *heldBackCluster {
	c := &heldBackCluster{t: t, format: 7}
	c.Cluster = kvtest.NewWith(t, 3, kvtest.Options{Seed: 1, Configure: func(i int, opts *kv.HostOptions) {
		c.disks[i] = opts.Node.FS.(faultyDisk)
		opts.Node.Format = c.format
		opts.Node.Clock = skippingClock{opts.Node.Clock, &c.skipped}
		g := &opts.Groups[0]
		g.SegmentSize = 1 << 16
		g.ImageEveryEntries = 20
		g.KeepBytes = 1
	}})
	_, err := c.Store(0).Stream("s").Append(t.Context(), b("old"))
	require.NoError(t, err)
	for range 100 {
		fillLog(t, c.Store(0))
	}
	c.deploy(node.HighestFormat, 0, 1, 2)
	c.requireRaised(false)
	return c
}

// deploy restarts nodes with a release that supports a format.
func (c *heldBackCluster) deploy(format uint32, nodes ...int) {
	c.format = format
	for _, i := range nodes {
		c.Stop(i)
		c.Restart(i)
		time.Sleep(2 * time.Second)
	}
	c.passDays(0)
}

func (c *heldBackCluster) passDays(days int64) {
	c.skipped.Add(days * int64(24*time.Hour))
	time.Sleep(15 * time.Second) // Idle replicas check every ten seconds.
}

func (c *heldBackCluster) requireRaised(want bool) {
	c.t.Helper()
	require.Equal(c.t, want, c.Store(0).Group().Format() == 8, "the format is raised")
	require.Equal(c.t, want, c.Store(0).Group().First() > 1, "the log is trimmed")
	require.Len(c.t, readAll(c.t, c.Store(0), "s"), 1)
}

func TestOldMessagesRaiseTheFormatAfterSevenDays(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newHeldBackCluster(t)
		c.passDays(6)
		c.deploy(7, 2) // The days start again.
		c.passDays(1)
		c.deploy(node.HighestFormat, 2)
		c.passDays(6)
		c.requireRaised(false)

		c.deploy(node.HighestFormat, 0, 1, 2) // They continue.
		c.passDays(1)
		c.requireRaised(true)
	})
}

func TestOldMessagesRaiseTheFormatBeforeAnyDiskFills(t *testing.T) {
	t.Parallel()
	for _, small := range []int{0, 1} {
		synctest.Test(t, func(t *testing.T) {
			c := newHeldBackCluster(t)
			c.SetLeader(0)
			c.disks[small].SetCapacity(c.disks[small].Used() + 1<<20)
			c.passDays(0)
			c.requireRaised(false)
			for range 300 {
				fillLog(t, c.Store(0))
				require.Empty(t, c.Store(small).Group().Shortage())
			}
			c.requireRaised(true)
		})
	}
}
