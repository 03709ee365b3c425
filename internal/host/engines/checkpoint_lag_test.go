// Windows makes no checkpoints, because it can't remove a hard link to a file that is open.

//go:build !windows

package engines_test

import (
	"bytes"
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/harness/hosttest"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/store/image"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/undo"
	"github.com/ledgerkv/ledgerkv/statemachine/pebble"
)

// smallMemTables is a disk on which a few values are enough for a checkpoint to lag.
type smallMemTables struct{ fs.FS }

func (smallMemTables) ConfigurePebble(o *pebble.Options) { o.MemTableBytes = 64 << 10 }

var hotKey = []byte("hot")

func hotValue(revision kv.Revision) []byte { return bytes.Repeat([]byte{byte(revision)}, 4<<10) }

// checkpointHeader returns the header of a node's only snapshot.
func (c *checkpointCluster) checkpointHeader(i int) image.Header {
	require.Equal(c.t, ".ckpt", c.kinds(i))
	chunks, err := new(kv.Factory).OpenCheckpoint(c.files(i, "groups/*/images/*")[0])
	require.NoError(c.t, err)
	defer chunks.Close()
	r, err := image.NewReader(chunks)
	require.NoError(c.t, err)
	return r.Header()
}

// overwriteUntilAhead overwrites and compacts hotKey, until the first node has a new checkpoint with a later
// compaction than its last entry had. It returns the store's revision.
func (c *checkpointCluster) overwriteUntilAhead() kv.Revision {
	const keptRevisions = 24
	ctx, s := hosttest.Context(c.t), c.stores[0]
	revision := hosttest.Put(c.t, s, "first")
	first, seen := s.Group().Applied(), c.checkpointHeader(0)
	var compactions []kv.Index // the entries that have compacted the store
	var bounds []kv.Revision
	var bound kv.Revision
	for i := range 1000 {
		var err error
		revision, err = s.Put(ctx, hotKey, hotValue(revision+1))
		require.NoError(c.t, err)
		if i >= keptRevisions && i%4 == 0 {
			bound = max(bound, revision-keptRevisions)
			require.NoError(c.t, s.Compact(ctx, bound))
			compactions = append(compactions, s.Group().Applied())
			bounds = append(bounds, bound)
		}
		time.Sleep(50 * time.Millisecond)
		synctest.Wait()
		head := c.checkpointHeader(0)
		isNew := head != seen && head.Applied > first
		seen = head
		next, _ := slices.BinarySearch(compactions, head.Applied+1)
		if isNew && next > 0 && kv.Revision(head.Compacted) > bounds[next-1] {
			return revision
		}
	}
	require.FailNow(c.t, "no checkpoint has lagged behind a compaction")
	return 0
}

// kill stops a node, and leaves it with the files that it had before Close.
func (c *checkpointCluster) kill(i int) {
	synctest.Wait()
	left := c.t.TempDir()
	require.NoError(c.t, os.CopyFS(left, os.DirFS(c.opts[i].Dir)))
	c.stop(i)
	c.opts[i].Dir = left
}

// comparedState is what "ledgerkv compare" looks at, and the oldest readable revision.
type comparedState struct {
	keys, metadata []byte
	applied        kv.Index
	compacted      kv.Revision
}

func (c *checkpointCluster) comparedState(i int) (state comparedState) {
	ctx, group := hosttest.Context(c.t), bridge.Group(c.stores[i].Group())
	view, err := c.stores[i].View(ctx, kv.GetOptions{})
	require.NoError(c.t, err)
	state.keys, err = view.Hash(ctx)
	require.NoError(c.t, err)
	state.metadata, state.applied, err = kvmachine.MetadataHash(ctx, nil, group)
	require.NoError(c.t, err)
	state.compacted, _ = kvmachine.Revisions(group)
	return state
}

func requireHotValue(t *testing.T, s *kv.Store, revision kv.Revision) {
	t.Helper()
	item, err := s.Get(hosttest.Context(t), hotKey)
	require.NoError(t, err)
	require.Equal(t, hotValue(revision), item.Value)
}

func TestALaggingCheckpointServesRestartsUndoAndBackups(t *testing.T) {
	configure := func(o *kv.Options) {
		o.NodeOptions.FS = smallMemTables{o.NodeOptions.FS}
		o.GroupOptions.ImageEveryBytes = 150 << 10
		o.KeepHistory = -1
	}
	withCheckpoints(t, configure, func(t *testing.T, c *checkpointCluster) {
		ctx := hosttest.Context(t)
		newest := c.overwriteUntilAhead()
		require.LessOrEqual(t, c.stores[0].Group().Ledger().BaseID().Index, c.checkpointHeader(0).Applied)
		require.Less(t, c.stores[0].Group().Machine().Durable(), c.stores[0].Group().Applied())

		c.kill(0)
		c.kill(1)
		readOnly, err := kv.OpenReadOnly(ctx, c.opts[0].Dir, kv.ReadOnlyOptions{Logger: hosttest.Quiet})
		require.NoError(t, err)
		item, err := readOnly.Get(ctx, hotKey)
		require.NoError(t, err)
		require.Equal(t, hotValue(newest), item.Value)
		require.NoError(t, readOnly.Close())

		c.start(0)
		c.start(1)
		c.lead(0)
		c.requireData(0)
		for i := range c.stores {
			require.Equal(t, c.comparedState(2), c.comparedState(i))
		}

		// Without space for a full snapshot, a backup reads the checkpoint.
		newest = c.overwriteUntilAhead()
		lagging := kv.Revision(c.checkpointHeader(0).Revision)
		require.Less(t, lagging, newest)
		ctx = hosttest.Context(t)
		c.disk.tight.Store(true)
		backups := archive.New(archive.Dir(t.TempDir()), archive.Options{})
		_, err = c.stores[0].Host().Backup(ctx, backups, archive.BackupOptions{})
		require.NoError(t, err)

		// The checkpoint has every revision that was readable when it was made.
		oldest := c.comparedState(0).compacted
		require.NoError(t, c.stores[0].Compact(ctx, newest))
		for _, revision := range []kv.Revision{oldest, newest - 1} {
			undone, err := undo.Prefix(ctx, c.stores[0], undo.Options{Prefix: hotKey, Revision: revision, Overwrite: true})
			require.NoError(t, err)
			require.Equal(t, undo.FromLog, undone.Origin)
			requireHotValue(t, c.stores[0], revision)
		}
		c.disk.tight.Store(false)

		c.stop(2, 1, 0)
		c.opts[0].Peers = nil
		for _, revision := range []kv.Revision{lagging, newest} {
			c.opts[0].Dir = t.TempDir()
			_, err = kv.RestoreArchive(ctx, backups,
				kv.RestoreArchiveOptions{Dir: c.opts[0].Dir, Node: "n1", Revision: revision})
			require.NoError(t, err)
			c.start(0)
			requireHotValue(t, c.stores[0], revision)
			c.stop(0)
		}
	})
}
