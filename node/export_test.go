package node_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node"
)

func TestAnExportDelaysTheTrimsOfItsReplicaOnly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, entries := longLog(t)
		g, ctx := c.nodes["n2"].Group("log"), testContext(t)
		export, err := g.Internal().Export(ctx)
		require.NoError(t, err)
		require.NoError(t, g.Trim(ctx, entries[50].Index))
		time.Sleep(time.Second)
		trimmed := c.nodes["n1"].Group("log").Ledger().BaseID()
		require.NotZero(t, trimmed)

		tip, err := g.Ledger().TipBefore(0)
		require.NoError(t, err)
		for tip.ID.Index < entries[30].Index {
			raw, err := export.Records(tip.ID, g.Ledger().Last(), 1)
			require.NoError(t, err)
			_, tip, err = ledger.VerifyCopy(tip, raw, 1<<16)
			require.NoError(t, err)
			time.Sleep(200 * time.Millisecond)
		}
		require.NotZero(t, g.Ledger().BaseID(), "what was read is released")
		require.Less(t, g.Ledger().BaseID().Index, tip.ID.Index)
		export.Close()
		time.Sleep(time.Second)
		require.Equal(t, trimmed, g.Ledger().BaseID())
	})
}

func TestAHoldGivesWayBeforeTheDiskIsFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		opts := logGroup()
		opts.KeepBytes = 1 << 16
		c := newTestCluster(t, 1, opts)
		c.startAll()
		g, disk := c.leader("log"), c.disks["n1"]
		disk.SetCapacity(disk.Used() + 2<<20)
		defer g.HoldLog(0).Release()
		for i := range 300 {
			_, err := g.Append(testContext(t), node.AppendOptions{}, []byte(strings.Repeat("x", 10_000)))
			require.NoError(t, err)
			time.Sleep(50 * time.Millisecond)
			if i == 50 {
				require.Zero(t, g.Ledger().BaseID())
			}
		}
		require.Less(t, g.Ledger().End()-g.Ledger().Base().Position, node.Position(1<<19), "a broken hold keeps nothing")
	})
}

func TestAnExportMakesASnapshotOnlyWhenNeeded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 1, storeGroup())
		c.startAll()
		g, ctx := c.leader("kv"), testContext(t)
		export, err := g.Internal().Export(ctx)
		require.NoError(t, err)
		defer export.Close()
		newSnapshot := func() node.Index {
			reader, err := export.NewSnapshot(ctx)
			require.NoError(t, err)
			if reader == nil {
				return 0
			}
			defer reader.Close()
			return reader.Meta().Base.ID.Index
		}
		first := c.propose("kv", "a").Index
		require.Equal(t, first, newSnapshot())
		began := time.Now()
		require.Equal(t, first, newSnapshot())
		require.Zero(t, time.Since(began))
		require.Equal(t, c.propose("kv", "b").Index, newSnapshot())

		oldest, err := export.OldestSnapshot(0)
		require.NoError(t, err)
		defer oldest.Close()
		require.Equal(t, first, oldest.Meta().Base.ID.Index)

		c.propose("kv", "c")
		c.disks["n1"].SetCapacity(c.disks["n1"].Used())
		require.Zero(t, newSnapshot(), "the disk is full")
	})
}

// In a synctest bubble the default clock is negative.
func TestAnExportMakesASnapshotWithTheDefaultClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 1, storeGroup())
		opts := c.options("n1")
		opts.Clock = nil
		c.startWith(opts)
		c.propose("kv", "a")
		export, err := c.leader("kv").Internal().Export(testContext(t))
		require.NoError(t, err)
		defer export.Close()
		reader, err := export.NewSnapshot(testContext(t))
		require.NoError(t, err)
		require.NoError(t, reader.Close())
	})
}
