package space_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"path"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/hosttest"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/node/model"
)

const (
	shrinkSegment = 128 << 10
	shrinkKeys    = 300
	shrinkValue   = 4 << 10
	shrinkHistory = 2 * time.Second
	// shrunkFiles is the size of a replica's log and snapshots once their space is returned.
	shrunkFiles = 4 * shrinkSegment
)

// shrinkCluster has a store with small segments and a short history.
type shrinkCluster struct {
	*kvtest.Cluster
	t         *testing.T
	ctx       context.Context
	disks     map[int]hosttest.FaultyDisk
	dirs      map[int]string
	snapshots atomic.Int32
	// valueBytes is the size of the values that fill writes.
	valueBytes int
}

func newShrinkCluster(t *testing.T, nodes int, engine kv.EngineKind, configure func(*kv.GroupOptions)) *shrinkCluster {
	c := &shrinkCluster{t: t, ctx: t.Context(), disks: map[int]hosttest.FaultyDisk{}, dirs: map[int]string{}}
	c.valueBytes = shrinkValue
	hostOptions := func(i int, opts *kv.HostOptions) {
		c.disks[i], c.dirs[i] = opts.Node.FS.(hosttest.FaultyDisk), opts.Node.Dir
		opts.Node.Hooks.Image = func(_ node.GroupID, event model.SnapshotEvent, _ node.Index) {
			if event == model.SnapshotMade {
				c.snapshots.Add(1)
			}
		}
		g := &opts.Groups[0]
		g.SegmentSize, g.ImageEveryBytes, g.KeepHistory = shrinkSegment, 1<<20, shrinkHistory
		if configure != nil {
			configure(g)
		}
	}
	c.Cluster = kvtest.NewWith(t, nodes, kvtest.Options{Engine: engine, Seed: 1, Configure: hostOptions})
	c.SetLeader(0)
	return c
}

// fill writes enough for a snapshot.
func (c *shrinkCluster) fill() {
	random, value := rand.NewChaCha8([32]byte{}), make([]byte, c.valueBytes)
	for i := range shrinkKeys {
		_, _ = random.Read(value)
		_, err := c.Store(0).Put(c.ctx, fmt.Appendf(nil, "k%03d", i), value)
		require.NoError(c.t, err)
	}
	time.Sleep(time.Second)
}

// deleteKeys deletes the first n keys. The last has its own revision, as a store keeps the changes of
// its latest revision.
func (c *shrinkCluster) deleteKeys(n int) {
	for _, to := range []int{n - 1, n} {
		_, err := c.Store(0).DeleteRange(c.ctx, b("k"), fmt.Appendf(nil, "k%03d", to))
		require.NoError(c.t, err)
	}
}

func (c *shrinkCluster) wait() { time.Sleep(shrinkHistory + 15*time.Second) }

// files returns the number and the size of the files in a directory of a node's store.
func (c *shrinkCluster) files(node int, dir string) (count int, bytes int64) {
	dir = path.Join(c.dirs[node], "groups", "0000000000000001", dir)
	names, err := c.disks[node].List(dir)
	require.NoError(c.t, err)
	for _, name := range names {
		size, err := c.disks[node].Stat(path.Join(dir, name))
		require.NoError(c.t, err)
		bytes += size
	}
	return len(names), bytes
}

func (c *shrinkCluster) logBytes(node int) int64 {
	_, bytes := c.files(node, "ledger-00000001")
	return bytes
}

func (c *shrinkCluster) requireReturned(node int) {
	c.t.Helper()
	count, bytes := c.files(node, "images")
	require.Equal(c.t, 1, count, "node %d", node)
	require.Less(c.t, bytes+c.logBytes(node), int64(shrunkFiles), "node %d", node)
}

func TestAnEmptiedStoreReturnsItsSpace(t *testing.T) {
	t.Parallel()
	// Pebble leaves less than one memtable alone.
	for engine, valueBytes := range map[kv.EngineKind]int{kv.BTree: shrinkValue, kv.Pebble: 30_000} {
		t.Run(string(engine), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { returnSpace(t, engine, valueBytes) })
		})
	}
}

func returnSpace(t *testing.T, engine kv.EngineKind, valueBytes int) {
	c := newShrinkCluster(t, 3, engine, nil)
	c.valueBytes = valueBytes
	c.fill()
	before := c.snapshots.Load()
	c.deleteKeys(shrinkKeys)
	c.wait()
	for node := range 3 {
		c.requireReturned(node)
	}
	time.Sleep(15 * time.Second)
	require.EqualValues(t, 3, c.snapshots.Load()-before, "one snapshot on each node")

	c.Crash(1)
	c.Restart(1)
	_, err := c.Store(0).Put(c.ctx, b("new"), b("v"))
	require.NoError(t, err)
	all, err := c.Store(1).Range(c.ctx, kv.RangeOptions{})
	require.NoError(t, err)
	require.Len(t, all.Items, 1)
}

func TestAFollowerThatMissedTheDeletesReturnsItsSpace(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newShrinkCluster(t, 3, kv.BTree, nil)
		c.fill()
		c.Isolate(2)
		c.fill()
		c.deleteKeys(shrinkKeys)
		c.wait()
		c.requireReturned(0)
		c.Heal()
		c.wait()
		require.Equal(t, c.Host(0).Group("kv").Applied(), c.Host(2).Group("kv").Applied())
		count, bytes := c.files(2, "images")
		require.Equal(t, 1, count)
		require.Less(t, bytes, int64(shrinkSegment))
	})
}

// onFilledNode runs a test on a single node with a full store.
func onFilledNode(t *testing.T, configure func(*kv.GroupOptions), test func(*testing.T, *shrinkCluster)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newShrinkCluster(t, 1, kv.BTree, configure)
		c.fill()
		test(t, c)
	})
}

func TestDeletingHalfOfAStoreCausesNoSnapshot(t *testing.T) {
	onFilledNode(t, nil, func(t *testing.T, c *shrinkCluster) {
		before := c.snapshots.Load()
		c.deleteKeys(shrinkKeys / 2)
		c.wait()
		require.Equal(t, before, c.snapshots.Load())
	})
}

// Undo needs the log, and nothing was deleted.
func TestExpiringHistoryCausesNoSnapshot(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newShrinkCluster(t, 1, kv.BTree, nil)
		for range 5 * shrinkSegment / shrinkValue {
			_, err := c.Store(0).Put(c.ctx, b("k"), make([]byte, shrinkValue))
			require.NoError(t, err)
		}
		c.wait()
		require.Greater(t, c.Host(0).Group("kv").Machine().(*kvmachine.Machine).Compacted(), kv.Revision(1))
		require.Zero(t, c.snapshots.Load())
		require.EqualValues(t, 1, c.Host(0).Group("kv").First())
	})
}

func TestAStoreThatIsEmptiedBeforeItsFirstSnapshotReturnsItsSpace(t *testing.T) {
	onFilledNode(t, func(g *kv.GroupOptions) { g.ImageEveryBytes = 1 << 30 }, func(t *testing.T, c *shrinkCluster) {
		c.deleteKeys(shrinkKeys)
		c.wait()
		c.requireReturned(0)
	})
}

func TestAnEmptiedStoreKeepsWhatItsSettingsSay(t *testing.T) {
	for name, test := range map[string]struct {
		keepBytes             uint64
		keepImages, snapshots int
	}{
		"much log":      {keepBytes: 8 * shrinkSegment, snapshots: 2},
		"little log":    {keepBytes: 1, snapshots: 1},
		"two snapshots": {keepImages: 2, snapshots: 2},
	} {
		t.Run(name, func(t *testing.T) {
			configure := func(g *kv.GroupOptions) { g.KeepBytes, g.KeepImages = test.keepBytes, test.keepImages }
			onFilledNode(t, configure, func(t *testing.T, c *shrinkCluster) {
				c.deleteKeys(shrinkKeys)
				c.wait()
				count, _ := c.files(0, "images")
				require.Equal(t, test.snapshots, count)
				require.GreaterOrEqual(t, c.logBytes(0), int64(test.keepBytes))
				require.Less(t, c.logBytes(0), int64(test.keepBytes+shrunkFiles))
			})
		})
	}
}

func TestAnEmptiedStoreKeepsItsMessages(t *testing.T) {
	onFilledNode(t, nil, func(t *testing.T, c *shrinkCluster) {
		stream := c.Store(0).Stream("s")
		_, err := stream.Append(c.ctx, b("message"))
		require.NoError(t, err)
		c.fill()
		c.deleteKeys(shrinkKeys)
		c.wait()
		require.Less(t, c.Host(0).Group("kv").SnapshotBytes(), uint64(shrinkSegment))
		page, err := stream.Read(c.ctx, kv.StreamReadOptions{})
		require.NoError(t, err)
		require.Equal(t, b("message"), page.Messages[0].Body)
	})
}

func TestABackupDelaysTheReturnOfSpace(t *testing.T) {
	onFilledNode(t, nil, func(t *testing.T, c *shrinkCluster) {
		export, err := bridge.Group(c.Host(0).Group("kv")).Export(c.ctx)
		require.NoError(t, err)
		reader, err := export.OldestSnapshot(0)
		require.NoError(t, err)
		c.deleteKeys(shrinkKeys)
		c.wait()
		count, _ := c.files(0, "images")
		require.Equal(t, 2, count)
		require.EqualValues(t, 1, c.Host(0).Group("kv").First())

		require.NoError(t, reader.Close())
		export.Close()
		c.wait()
		c.requireReturned(0)
	})
}

func TestSpaceIsReturnedAfterACrashAndAFullDisk(t *testing.T) {
	onFilledNode(t, nil, func(t *testing.T, c *shrinkCluster) {
		c.deleteKeys(shrinkKeys)
		for group := c.Host(0).Group("kv"); group.Machine().(*kvmachine.Machine).Compacted() <= shrinkKeys+1; {
			time.Sleep(100 * time.Millisecond)
		}
		c.Crash(0)
		c.Restart(0)
		time.Sleep(500 * time.Millisecond)
		c.disks[0].SetCapacity(c.disks[0].Used())
		c.wait()
		require.Greater(t, c.logBytes(0), int64(shrinkKeys*shrinkValue))

		c.disks[0].SetCapacity(1 << 30)
		c.wait()
		c.requireReturned(0)
	})
}

func TestADelayedTrimHappensAfterARestart(t *testing.T) {
	onFilledNode(t, nil, func(t *testing.T, c *shrinkCluster) {
		export, err := bridge.Group(c.Host(0).Group("kv")).Export(c.ctx)
		require.NoError(t, err)
		defer export.Close()
		c.deleteKeys(shrinkKeys)
		c.wait()
		require.Greater(t, c.logBytes(0), int64(shrunkFiles))
		c.Crash(0)
		c.Restart(0)
		c.wait()
		c.requireReturned(0)
	})
}
