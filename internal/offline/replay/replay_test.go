package replay_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/offline/replay"
	"github.com/ledgerkv/ledgerkv/internal/store/export"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

var key = []byte("k")

// open runs a store of one node in dir, until it is closed or the test ends.
func open(t *testing.T, dir string) *kv.Store {
	store, err := kv.Open(kv.Options{
		Dir: dir, Engine: kv.BTree, Logger: slog.New(slog.DiscardHandler),
		GroupOptions: node.GroupOptions{SegmentSize: 1 << 16},
	})
	require.NoError(t, err)
	t.Cleanup(func() { _ = store.Close() })
	return store
}

func put(t *testing.T, store *kv.Store, value string) kv.Revision {
	revision, err := store.Put(t.Context(), key, []byte(value))
	require.NoError(t, err)
	return revision
}

func valueIn(t *testing.T, m *kvmachine.Machine) string {
	result, err := m.Get(key, 0)
	require.NoError(t, err)
	return string(result.Item.Value)
}

func never(*ledger.Record) bool { return false }

func TestAnArchiveIsReplayedUpToARevisionAndLeavesNoFiles(t *testing.T) {
	ctx := t.Context()
	store := open(t, t.TempDir())
	backups := archive.New(archive.Dir(t.TempDir()), archive.Options{})
	backUp := func() {
		_, err := store.Host().Backup(ctx, backups, archive.BackupOptions{})
		require.NoError(t, err)
	}
	put(t, store, "first")
	backUp()
	wanted := put(t, store, "second")
	put(t, store, "third")
	backUp()

	catalog, err := backups.Open(ctx)
	require.NoError(t, err)
	target := archive.Target{Group: "kv"}
	series, err := catalog.Find(target)
	require.NoError(t, err)
	readers, err := series.Read(ctx, target)
	require.NoError(t, err)
	scratch := t.TempDir()
	t.Setenv("TMPDIR", scratch)
	past, err := replay.FromArchive(ctx, readers[0])
	require.NoError(t, err)
	require.NoError(t, past.Run(ctx, func(*ledger.Record) bool { return past.Revision() >= wanted }))
	require.Equal(t, "second", valueIn(t, past.Machine))

	past.Close()
	left, err := os.ReadDir(scratch)
	require.NoError(t, err)
	require.Empty(t, left)
}

// editedSource changes the records that a running store returns.
type editedSource struct {
	archive.Source
	edit func(raw []byte) []byte
}

func (s editedSource) Records(ctx context.Context, group string, after raft.EntryID, maxBytes int) ([]byte, error) {
	raw, err := s.Source.Records(ctx, group, after, maxBytes)
	return s.edit(raw), err
}

// replayRunning returns a replay whose snapshot has the value "old", and whose log changes that to "new".
func replayRunning(t *testing.T, edit func(raw []byte) []byte) *replay.Store {
	store := open(t, t.TempDir())
	put(t, store, "old")
	source, group := export.OfReplica(bridge.Group(store.Group()))
	t.Cleanup(source.Close)
	snapshot, err := source.Snapshot(t.Context(), group.Name)
	require.NoError(t, err)
	put(t, store, "new")
	group.Commit = store.Group().Committed()
	past, err := replay.FromSource(t.Context(), editedSource{source, edit}, group, snapshot)
	require.NoError(t, err)
	t.Cleanup(past.Close)
	return past
}

func TestARunningStoreIsReplayedUpToItsCommitIndex(t *testing.T) {
	past := replayRunning(t, bytes.Clone)
	require.NoError(t, past.Run(t.Context(), never))
	require.Equal(t, "new", valueIn(t, past.Machine))

	var file bytes.Buffer
	written, streams, err := replay.WriteBackup(t.Context(), past.Machine, &file, false)
	require.NoError(t, err)
	require.EqualValues(t, 1, written.Count)
	require.EqualValues(t, past.Revision(), written.Revision)
	require.False(t, streams)
}

func TestALogInANewerFormatIsNotReplayed(t *testing.T) {
	past := replayRunning(t, bytes.Clone)
	raise := binary.LittleEndian.AppendUint32(nil, datadir.HighestFormat+1)
	next := raft.EntryID{Index: past.Applied() + 1}
	require.NoError(t, past.Step(&ledger.Record{ID: next, Kind: raft.KindFormat, Body: raise}))
	require.ErrorContains(t, past.Run(t.Context(), never), "upgrade it")
	require.Equal(t, "old", valueIn(t, past.Machine))
}

func TestALogThatEndsEarlyIsAnError(t *testing.T) {
	past := replayRunning(t, func([]byte) []byte { return nil })
	require.ErrorContains(t, past.Run(t.Context(), never), "expected the log up to entry")
}

func TestADamagedRecordIsNotApplied(t *testing.T) {
	past := replayRunning(t, func(raw []byte) []byte { return bytes.ReplaceAll(raw, []byte("new"), []byte("bad")) })
	require.Error(t, past.Run(t.Context(), never))
	require.Equal(t, "old", valueIn(t, past.Machine))
}

func TestADirectoryIsLoadedOnlyWhileItsNodeIsStopped(t *testing.T) {
	ctx := t.Context()
	machines, err := kv.NewFactory(kv.BTree, kv.EngineOptions{})
	require.NoError(t, err)
	d := replay.Directory{
		Dir: t.TempDir(), Group: "kv", InMemory: machines, CheckStore: func(raft.GroupID) error { return nil },
	}
	store := open(t, d.Dir)
	put(t, store, "acknowledged")
	_, err = d.Load(ctx)
	require.ErrorContains(t, err, "in use by a running node")

	require.NoError(t, store.Close())
	loaded, err := d.Load(ctx)
	require.NoError(t, err)
	defer loaded.Close()
	require.True(t, loaded.Confirmed)
	require.Equal(t, "acknowledged", valueIn(t, loaded.Machine))

	// A node that starts and stops during the read leaves no lock, only changed files.
	segments, err := filepath.Glob(filepath.Join(d.Dir, "groups/*/*/*.seg"))
	require.NoError(t, err)
	require.NotEmpty(t, segments)
	d.Progress = func(int64) { require.NoError(t, os.Chtimes(segments[0], time.Time{}, time.Unix(1, 0))) }
	_, err = d.Load(ctx)
	require.ErrorContains(t, err, "changed while it was being read")
}
