// Windows makes no checkpoints, because it can't remove a hard link to a file that is open.

//go:build !windows

package engines_test

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/harness/hosttest"
	"github.com/ledgerkv/ledgerkv/internal/node/controller"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/undo"
	"github.com/ledgerkv/ledgerkv/ledger"
)

func TestACheckpointServesEveryLocalReader(t *testing.T) {
	withCheckpoints(t, nil, func(t *testing.T, c *checkpointCluster) {
		ctx := hosttest.Context(t)
		_, err := c.stores[0].Stream("events").Append(ctx, []byte("first"))
		require.NoError(t, err)
		c.fill(5)
		before := time.Now()
		time.Sleep(time.Second)
		hosttest.Put(t, c.stores[0], "k000")
		undone, err := undo.Prefix(ctx, c.stores[0], undo.Options{Prefix: []byte("k"), Time: before, Overwrite: true})
		require.NoError(t, err)
		require.EqualValues(t, "log", undone.Origin)
		time.Sleep(time.Second) // The undo makes a snapshot due, which is a checkpoint only on Pebble.

		// One node is copied without its engine, and another changes its engine.
		c.stop(2, 1)
		copied := t.TempDir()
		require.NoError(t, os.RemoveAll(filepath.Join(c.opts[1].Dir, "engines")))
		require.NoError(t, os.CopyFS(copied, os.DirFS(c.opts[1].Dir)))
		c.opts[1].Dir = copied
		c.opts[2].Engine = kv.BTree
		c.start(1)
		c.start(2)
		for i := range c.stores {
			c.requireData(i)
			require.Equal(t, ".ckpt", c.kinds(i))
		}

		c.lead(0)
		c.stop(2)
		c.fill(1)
		applied := c.stores[0].Group().Applied()
		c.stop(1, 0)
		dir := filepath.Dir(c.files(0, "groups/*/images")[0])
		in, err := ledger.Inspect(fs.ReadOnly, dir)
		require.NoError(t, err)
		inMemory, err := kv.NewFactory(kv.BTree, kv.EngineOptions{})
		require.NoError(t, err)
		salvaged, err := instance.Salvage(ctx, fs.ReadOnly, dir, in, inMemory)
		require.NoError(t, err)
		require.Empty(t, salvaged.Faults)
		require.GreaterOrEqual(t, salvaged.Machine.Applied(), applied)
		require.NoError(t, salvaged.Machine.Close())

		others := []string{c.opts[0].Dir}
		_, err = controller.Recover(ctx, controller.RecoverOptions{Dir: c.opts[2].Dir, Others: others, AcceptDamage: true})
		require.ErrorContains(t, err, "nothing was changed")
		_, err = kv.Recover(ctx, kv.RecoverOptions{Dir: c.opts[2].Dir, Others: others})
		require.NoError(t, err)
		c.start(2)
		c.requireData(2)
		offset, err := c.stores[2].Stream("events").Append(ctx, []byte("second"))
		require.NoError(t, err)
		require.EqualValues(t, 1, offset)
	})
}

func TestAPeerGetsAFullSnapshotInPlaceOfACheckpoint(t *testing.T) {
	withCheckpoints(t, nil, func(t *testing.T, c *checkpointCluster) {
		c.stop(2)
		c.fill(14)
		c.disk.tight.Store(true)
		c.start(2)
		base := c.stores[0].Group().Ledger().BaseID().Index
		c.fill(14)
		require.Greater(t, c.stores[0].Group().Ledger().BaseID().Index, base, "trimmed while the peer waits")
		backups := archive.New(archive.Dir(t.TempDir()), archive.Options{})
		_, err := c.stores[0].Host().Backup(hosttest.Context(t), backups, archive.BackupOptions{})
		require.NoError(t, err)
		require.Equal(t, ".ckpt", c.kinds(0))
		backedUp := c.keys
		c.disk.tight.Store(false)
		c.requireData(2)

		c.fill(50)
		require.Equal(t, ".ckpt", c.kinds(0))
		c.stop(1)
		c.damageTables(1)
		c.start(1)
		c.requireData(1)

		c.stop(2, 1, 0)
		c.opts[0].Dir = t.TempDir()
		c.opts[0].Peers = nil
		_, err = kv.RestoreArchive(hosttest.Context(t), backups, kv.RestoreArchiveOptions{Dir: c.opts[0].Dir, Node: "n1"})
		require.NoError(t, err)
		c.keys = backedUp
		c.start(0)
		c.requireData(0)
	})
}

func TestALeaderWithACheckpointDoesNotKeepFillingItsDisk(t *testing.T) {
	withCheckpoints(t, nil, func(t *testing.T, c *checkpointCluster) {
		c.stop(2)
		c.fill(14)
		c.disk.free.Store(200 << 10)
		c.start(2)
		time.Sleep(5 * time.Second)
		require.Zero(t, c.disk.attempts.Load(), "the snapshot is known not to fit")

		c.disk.free.Store(2 << 20)
		time.Sleep(40 * time.Second)
		require.InDelta(t, 5, c.disk.attempts.Load(), 1)
		base := c.stores[0].Group().Ledger().BaseID().Index
		c.fill(14)
		require.Greater(t, c.stores[0].Group().Ledger().BaseID().Index, base, "trimmed during the pause")

		c.disk.free.Store(0)
		time.Sleep(5 * time.Second)
		require.Equal(t, c.stores[0].Group().Applied(), c.stores[2].Group().Applied(), "more space ends the pause")
	})
}

// A learner never sends a snapshot, so the repair would not end.
func TestTheOnlyVoterWithACheckpointKeepsItsDamagedEngine(t *testing.T) {
	withCheckpoints(t, nil, func(t *testing.T, c *checkpointCluster) {
		c.disk.tight.Store(true)
		for _, id := range []kv.NodeID{"n3", "n2"} {
			require.NoError(t, c.change(kv.MemberChange{Kind: kv.DemoteMember, ID: id, Force: true}))
		}
		c.stop(0)
		c.opts[0].NodeOptions.Transport = c.network.Transport("n1")
		s, err := kv.Open(c.opts[0])
		require.NoError(t, err)
		defer s.Close() // It reports the damage again.
		time.Sleep(3 * time.Second)
		tables := c.files(0, "engines/*.sst")
		c.damageTables(0)
		c.disk.tight.Store(false) // The full snapshot finds the damage.
		time.Sleep(5 * time.Second)
		require.Equal(t, tables, c.files(0, "engines/*.sst"))
		_, err = s.Put(hosttest.Context(t), []byte("k"), nil)
		require.ErrorContains(t, err, "is damaged")
	})
}

func TestTheLastReplicaDoesNotRelyOnACheckpoint(t *testing.T) {
	withCheckpoints(t, nil, func(t *testing.T, c *checkpointCluster) {
		c.stop(2)
		c.disk.tight.Store(true)
		require.NoError(t, c.change(kv.MemberChange{Kind: kv.RemoveMember, ID: "n3"}))
		require.Error(t, c.change(kv.MemberChange{Kind: kv.RemoveMember, ID: "n2"}))
		require.Equal(t, ".ckpt", c.kinds(0))
		require.NoError(t, c.change(kv.MemberChange{Kind: kv.RemoveMember, ID: "n2", Force: true}))
		time.Sleep(3 * time.Second)
		c.disk.tight.Store(false) // No write follows.
		time.Sleep(3 * time.Second)
		require.Equal(t, ".ckpt.img", c.kinds(0))
		repairsItself := func(i int) {
			time.Sleep(2 * time.Second)
			c.stop(i)
			c.damageTables(i)
			c.start(i)
			c.requireData(i)
			c.stop(i)
		}
		c.stop(1)
		repairsItself(0)
		_, err := kv.Recover(hosttest.Context(t), kv.RecoverOptions{Dir: c.opts[2].Dir})
		require.NoError(t, err)
		c.start(2)
		repairsItself(2)
	})
}

func TestShrinkingToOneVoterWaitsForItsFullSnapshot(t *testing.T) {
	for last, leaving := range []kv.NodeID{"n2", "n1"} {
		withCheckpoints(t, nil, func(t *testing.T, c *checkpointCluster) {
			c.disk.tight.Store(true)
			require.NoError(t, c.change(kv.MemberChange{Kind: kv.RemoveMember, ID: "n3"}))
			c.stop(2, last) // The restart empties its caches.
			c.start(last)
			c.lead(0)
			remove := kv.MemberChange{Kind: kv.RemoveMember, ID: leaving}
			require.ErrorIs(t, c.change(remove), context.DeadlineExceeded)

			// The snapshot finds damage while the other voter can still repair it.
			c.damageTables(last)
			c.disk.tight.Store(false)
			require.NoError(t, c.change(remove))
			require.Contains(t, c.kinds(last), ".img")
			c.stop(1 - last)
			c.requireData(last)
		})
	}
}
