package store_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/streams/consumerkeys"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/harness/hosttest"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
	nodemodel "github.com/ledgerkv/ledgerkv/node/model"
)

// newFormatCluster starts three nodes that support the formats which formats has at each start.
func newFormatCluster(t *testing.T, formats *[3]uint32) *kvtest.Cluster {
	c := kvtest.NewWith(t, 3, kvtest.Options{Latency: near, Configure: func(i int, opts *kv.HostOptions) {
		opts.Node.Format = formats[i]
	}})
	c.SetLeader(0)
	return c
}

func TestANewerFormatWaitsForAllMembers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const next = config.HighestFormat + 1
		formats := [3]uint32{next, next, config.HighestFormat}
		c := newFormatCluster(t, &formats)
		ctx, follower := hosttest.Context(t), c.Store(1)
		_, err := follower.Grant(ctx, time.Minute)
		require.NoError(t, err)
		require.EqualValues(t, datadir.BaseFormat, follower.Group().Format(), "a write needs no more")

		var refused *node.FormatRefusedError
		require.ErrorAs(t, follower.RaiseFormat(ctx, next), &refused)
		require.Equal(t, []nodemodel.Laggard{{ID: c.ID(2), Knows: config.HighestFormat}}, refused.Laggards)

		formats[2] = next
		hosttest.Stop(t, c, 2)
		raised := make(chan error, 1)
		time.Sleep(100 * time.Millisecond) // until the leader has noticed
		go func() { raised <- follower.RaiseFormat(ctx, next) }()
		time.Sleep(100 * time.Millisecond)
		c.Restart(2)
		require.NoError(t, <-raised)
		require.EqualValues(t, next, c.Store(0).Group().Format())
	})
}

func TestAFollowerWritesWhileItsLeaderLacksAFormat(t *testing.T) {
	t.Parallel()
	for _, old := range []uint32{1, kvmachine.FormatAccess, kvmachine.FormatRaise} {
		synctest.Test(t, func(t *testing.T) {
			formats := [3]uint32{old, old, old}
			c := newFormatCluster(t, &formats)
			formats[1] = config.HighestFormat
			c.Restart(1)
			time.Sleep(time.Second)
			ctx, follower := hosttest.Context(t), c.Store(1)

			began := time.Now()
			_, err := follower.Put(ctx, b("k"), nil)
			require.NoError(t, err)
			require.Less(t, time.Since(began), time.Second)

			delayed := kv.Append("s", nil)
			delayed.Headers = []model.Header{{Name: consumerkeys.AfterHeader, Value: "1h"}}
			_, err = follower.Txn(ctx, kv.Do(delayed))
			require.ErrorAs(t, err, new(*node.FormatRefusedError), "the lower format would ignore the delay")

			if old < kvmachine.FormatCounts {
				_, err = follower.Txn(ctx, kv.Do(kv.Add(b("n"), 1)))
				require.ErrorIs(t, err, kv.ErrUnsupported)
			}
			require.Equal(t, old, c.Store(0).Group().Format())
		})
	}
}

func TestOldDataIsRaisedOnAFullDisk(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		format := uint32(kvmachine.FormatAccess)
		var disk hosttest.FaultyDisk
		c := kvtest.NewWith(t, 1, kvtest.Options{Configure: func(_ int, opts *kv.HostOptions) {
			disk = opts.Node.FS.(hosttest.FaultyDisk)
			opts.Node.Format = format
			opts.Groups[0].SegmentSize = 1 << 16
		}})
		ctx := hosttest.Context(t)
		_, err := c.Store(0).Put(ctx, b("k"), b("old"))
		require.NoError(t, err)
		disk.SetCapacity(disk.Used())
		for err == nil {
			synctest.Wait() // A write that is accepted before the node has noticed the shortage waits for space.
			_, err = c.Store(0).Put(ctx, b("filler"), make([]byte, 1000))
		}
		require.ErrorIs(t, err, node.ErrDiskFull)
		require.NotEmpty(t, bridge.Group(c.Store(0).Group()).Shortage())

		format = config.HighestFormat
		c.Restart(0)
		item, err := c.Store(0).Get(ctx, b("k"))
		require.NoError(t, err)
		require.Equal(t, "old", string(item.Value))
		require.EqualValues(t, datadir.BaseFormat, c.Store(0).Group().Format())
	})
}
