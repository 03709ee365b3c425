package engines_test

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/harness/hosttest"
	"github.com/ledgerkv/ledgerkv/internal/host/engines"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/node/transport"
)

// tightDisk is a real disk that may have no space for a full snapshot.
type tightDisk struct {
	fs.FS
	tight atomic.Bool
	// free, unless 0, is the reported free space, and snapshots fail at their end. attempts counts those.
	free, attempts atomic.Uint64
}

func (d *tightDisk) Space(dir string) (free, total uint64, err error) {
	if free := d.free.Load(); free != 0 {
		return free, 2 * free, nil
	}
	return d.FS.Space(dir)
}

func (d *tightDisk) Rename(from, to string) error {
	if d.free.Load() != 0 && filepath.Ext(to) == ".img" {
		d.attempts.Add(1)
		return fs.ErrNoSpace
	}
	return d.FS.Rename(from, to)
}

func (d *tightDisk) Create(name string) (fs.File, error) {
	if d.tight.Load() && strings.HasSuffix(filepath.Dir(name), "images") {
		return nil, fs.ErrNoSpace
	}
	return d.FS.Create(name)
}

// checkpointCluster has three nodes on real files. The first one leads.
type checkpointCluster struct {
	t       *testing.T
	network *transport.Network
	disk    tightDisk
	opts    [3]kv.Options
	stores  [3]*kv.Store
	keys    int
}

// withCheckpoints runs a test on a cluster that has trimmed its logs.
func withCheckpoints(t *testing.T, configure func(*kv.Options), test func(*testing.T, *checkpointCluster)) {
	engines.CheckpointSmallStores(t)
	synctest.Test(t, func(t *testing.T) {
		c := &checkpointCluster{t: t, network: transport.NewNetwork(), disk: tightDisk{FS: fs.OS}}
		peers := []kv.Peer{
			{ID: "n1", Address: "memory:n1"}, {ID: "n2", Address: "memory:n2"}, {ID: "n3", Address: "memory:n3"},
		}
		for i := range c.opts {
			o := &c.opts[i]
			*o = kv.Options{Dir: t.TempDir(), Engine: kv.Pebble, Logger: hosttest.Quiet, Node: peers[i].ID, Peers: peers}
			o.NodeOptions.FS = &c.disk
			o.NodeOptions.Clock = hosttest.NewBubbleClock()
			o.GroupOptions.SegmentSize = 64 << 10
			o.GroupOptions.ImageEveryBytes = 75 << 10
			o.GroupOptions.KeepBytes = 1
			if configure != nil {
				configure(o)
			}
			c.start(i)
		}
		hosttest.Put(t, c.stores[0], "first")
		c.lead(0)
		c.fill(14)
		if c.stores[0].Group().Ledger().BaseID().Index == 0 { // A checkpoint may lag by one interval.
			c.fill(14)
		}
		require.NotZero(t, c.stores[0].Group().Ledger().BaseID().Index)
		test(t, c)
	})
}

func (c *checkpointCluster) start(i int) {
	c.opts[i].NodeOptions.Transport = c.network.Transport(c.opts[i].Node)
	c.stores[i] = hosttest.OpenWith(c.t, c.opts[i])
}

func (c *checkpointCluster) stop(nodes ...int) {
	for _, i := range nodes {
		require.NoError(c.t, c.stores[i].Close())
	}
}

func (c *checkpointCluster) lead(i int) {
	time.Sleep(2 * time.Second)
	leader := c.stores[i].Group().Role().Leader
	for from, s := range c.stores {
		if from != i && c.opts[from].Node == leader {
			require.NoError(c.t, s.Transfer(hosttest.Context(c.t), c.opts[i].Node))
		}
	}
}

// change changes the members through the first node.
func (c *checkpointCluster) change(changes ...kv.MemberChange) error {
	ctx, cancel := context.WithTimeout(c.t.Context(), 20*time.Second)
	defer cancel()
	_, err := c.stores[0].ChangeMembers(ctx, changes, nil)
	return err
}

func checkpointItem(n int) (key, value []byte) {
	return fmt.Appendf(nil, "k%03d", n), bytes.Repeat([]byte{byte(n)}, 15<<10)
}

func (c *checkpointCluster) fill(keys int) {
	for range keys {
		key, value := checkpointItem(c.keys)
		_, err := c.stores[0].Put(hosttest.Context(c.t), key, value)
		require.NoError(c.t, err)
		c.keys++
		time.Sleep(300 * time.Millisecond)
	}
}

// requireData checks a node's keys, after it had time to catch up.
func (c *checkpointCluster) requireData(i int) {
	c.t.Helper()
	time.Sleep(5 * time.Second)
	for n := range c.keys {
		key, value := checkpointItem(n)
		item, err := c.stores[i].Get(hosttest.Context(c.t), key)
		require.NoError(c.t, err)
		require.Equal(c.t, value, item.Value)
	}
}

func (c *checkpointCluster) files(i int, pattern string) []string {
	names, err := filepath.Glob(filepath.Join(c.opts[i].Dir, pattern))
	require.NoError(c.t, err)
	return names
}

// kinds returns the suffixes of a node's snapshots.
func (c *checkpointCluster) kinds(i int) (all string) {
	for _, name := range c.files(i, "groups/*/images/*") {
		all += filepath.Ext(name)
	}
	return all
}

// damageTables destroys a stopped node's tables, and so its checkpoint too.
func (c *checkpointCluster) damageTables(i int) {
	for _, name := range c.files(i, "engines/*.sst") {
		require.NoError(c.t, os.Truncate(name, 10))
	}
}

// A learner can't lead, so it can't repair the only voter.
func TestTheOnlyVoterMakesNoCheckpointsDespiteALearner(t *testing.T) {
	withCheckpoints(t, nil, func(t *testing.T, c *checkpointCluster) {
		require.NoError(t, c.change(
			kv.MemberChange{Kind: kv.RemoveMember, ID: "n3"}, kv.MemberChange{Kind: kv.DemoteMember, ID: "n2"}))
		c.stop(2)
		time.Sleep(15 * time.Second) // For some seconds after the change, every snapshot is a full one.
		log := c.stores[0].Group().Ledger()
		for changed := log.Last().Index; log.BaseID().Index <= changed; {
			require.Less(t, c.keys, 200, "the log is not trimmed")
			c.fill(1)
		}
		require.NotContains(t, c.kinds(0), ".ckpt")
		c.stop(0)
		c.damageTables(0)
		c.start(0)
		c.requireData(0)
	})
}

func TestTheOnlyVoterKeepsAnOutdatedEngineThatNothingReplaces(t *testing.T) {
	withCheckpoints(t, nil, func(t *testing.T, c *checkpointCluster) {
		require.NoError(t, c.change(
			kv.MemberChange{Kind: kv.RemoveMember, ID: "n3"}, kv.MemberChange{Kind: kv.DemoteMember, ID: "n2"}))
		c.stop(2, 0)
		c.opts[0].Engine = kv.BTree // Pebble's files fall behind the log.
		c.start(0)
		log := c.stores[0].Group().Ledger()
		for inPebble := log.Last().Index; log.BaseID().Index <= inPebble; {
			require.Less(t, c.keys, 200, "the log is not trimmed")
			c.fill(1)
		}
		c.requireData(1) // After the trim, the learner may need a snapshot.
		c.stop(0)
		require.NoError(t, os.RemoveAll(c.files(0, "groups/*/images")[0]))
		c.opts[0].Engine = kv.Pebble
		for range 2 {
			c.opts[0].NodeOptions.Transport = c.network.Transport("n1")
			_, err := kv.Open(c.opts[0])
			require.ErrorContains(t, err, "promote a learner")
		}

		require.NoError(t, os.RemoveAll(filepath.Join(c.opts[0].Dir, "engines")))
		c.start(0)
		promote := []kv.MemberChange{{Kind: kv.PromoteMember, ID: "n2"}}
		_, err := c.stores[0].Group().ChangeMembers(hosttest.Context(t), promote, nil)
		require.NoError(t, err)
		c.requireData(0)
	})
}

func TestFullSnapshotsDoNotKeepFillingTheDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		files := &tightDisk{FS: fs.OS}
		files.free.Store(64 << 20)
		opts := kv.Options{Dir: t.TempDir(), Engine: kv.BTree, Logger: hosttest.Quiet}
		opts.NodeOptions.FS = files
		opts.NodeOptions.Clock = hosttest.NewBubbleClock()
		opts.GroupOptions.ImageEveryBytes = 1 << 20
		s := hosttest.OpenWith(t, opts)
		for _, key := range []string{"a", "b"} {
			_, err := s.Put(t.Context(), []byte(key), make([]byte, 600<<10))
			require.NoError(t, err)
		}
		write := func(seconds int) {
			for range seconds {
				hosttest.Put(t, s, "k")
				time.Sleep(time.Second)
			}
		}
		write(40)
		require.InDelta(t, 6, files.attempts.Load(), 1)
		before := files.attempts.Load()
		files.free.Store(128 << 20)
		write(2)
		require.Greater(t, files.attempts.Load(), before, "more space ends the pause")
	})
}

func TestNoCheckpointsBeforeFormat8OrWithKeepImages(t *testing.T) {
	for _, configure := range []func(*kv.Options){
		func(o *kv.Options) { o.NodeOptions.Format = 7 },
		func(o *kv.Options) { o.GroupOptions.KeepImages = 2 },
	} {
		withCheckpoints(t, configure, func(t *testing.T, c *checkpointCluster) {
			require.Equal(t, ".img.img", c.kinds(0))
		})
	}
}
