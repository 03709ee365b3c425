package replica_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/clustertest"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
)

func TestAnExportDelaysTheTrimsOfItsReplicaOnly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, entries := longLog(t)
		g, ctx := c.Nodes["n2"].Group("log"), clustertest.Context(t)
		export, err := g.Export(ctx)
		require.NoError(t, err)
		require.NoError(t, g.Trim(ctx, entries[50].Index))
		time.Sleep(time.Second)
		trimmed := c.Nodes["n1"].Group("log").Ledger().BaseID()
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
		opts := clustertest.LogGroup()
		opts.KeepBytes = 1 << 16
		c := clustertest.New(t, 1, opts)
		c.StartAll()
		g, disk := c.Leader("log"), c.Disks["n1"]
		disk.SetCapacity(disk.Used() + 2<<20)
		defer g.HoldLog(0).Release()
		for i := range 300 {
			_, err := g.Append(clustertest.Context(t), replica.AppendOptions{}, []byte(strings.Repeat("x", 10_000)))
			require.NoError(t, err)
			time.Sleep(50 * time.Millisecond)
			if i == 50 {
				require.Zero(t, g.Ledger().BaseID())
			}
		}
		require.Less(t, g.Ledger().End()-g.Ledger().Base().Position, raft.Position(1<<19),
			"a broken hold keeps nothing")
	})
}

func TestAnExportMakesASnapshotOnlyWhenNeeded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 1, clustertest.StoreGroup())
		c.StartAll()
		g, ctx := c.Leader("kv"), clustertest.Context(t)
		export, err := g.Export(ctx)
		require.NoError(t, err)
		defer export.Close()
		newSnapshot := func() raft.Index {
			reader, err := export.NewSnapshot(ctx)
			require.NoError(t, err)
			if reader == nil {
				return 0
			}
			defer reader.Close()
			return reader.Meta().Base.ID.Index
		}
		first := c.Propose("kv", "a").Index
		require.Equal(t, first, newSnapshot())
		began := time.Now()
		require.Equal(t, first, newSnapshot())
		require.Zero(t, time.Since(began))
		require.Equal(t, c.Propose("kv", "b").Index, newSnapshot())

		oldest, err := export.OldestSnapshot(0)
		require.NoError(t, err)
		defer oldest.Close()
		require.Equal(t, first, oldest.Meta().Base.ID.Index)

		c.Propose("kv", "c")
		c.Disks["n1"].SetCapacity(c.Disks["n1"].Used())
		require.Zero(t, newSnapshot(), "the disk is full")
	})
}

// In a synctest bubble the default clock is negative.
func TestAnExportMakesASnapshotWithTheDefaultClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 1, clustertest.StoreGroup())
		opts := c.Options("n1")
		opts.Clock = nil
		c.StartWith(opts)
		c.Propose("kv", "a")
		export, err := c.Leader("kv").Export(clustertest.Context(t))
		require.NoError(t, err)
		defer export.Close()
		reader, err := export.NewSnapshot(clustertest.Context(t))
		require.NoError(t, err)
		require.NoError(t, reader.Close())
	})
}
