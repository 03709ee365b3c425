package kv

import (
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/store/history"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/node"
)

// What is written counts by change and not by entry: one entry deletes many keys.
func TestWhatTheHistoryTakesIsCounted(t *testing.T) {
	t.Parallel()
	s, r := fakeStore()
	for i := range byte(10) {
		_, err := s.Put(ctx, []byte{'k', i}, make([]byte, 100))
		require.NoError(t, err)
	}
	require.EqualValues(t, 10*(kvmachine.VersionBytes+2+100), kvmachine.Written(r.current))
	_, err := s.Delete(ctx, []byte("nobody"))
	require.NoError(t, err)
	require.EqualValues(t, 10*(kvmachine.VersionBytes+2+100), kvmachine.Written(r.current))
	_, err = s.DeletePrefix(ctx, []byte("k"))
	require.NoError(t, err)
	require.EqualValues(t, 10*(kvmachine.VersionBytes+2+100)+10*(kvmachine.VersionBytes+2), kvmachine.Written(r.current))
}

// However long the history may be, it does not outgrow its bytes.
func TestAStoreForgetsWhatIsTooMuch(t *testing.T) {
	t.Parallel()
	s, err := Open(Options{Dir: t.TempDir(), KeepHistory: 100 * time.Hour, HistoryBytes: history.SampleBytes,
		Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	const kept = 16 // values
	value := make([]byte, history.SampleBytes/kept)
	var last, compacted Revision
	for ; compacted == 0 || last-compacted > 2*kept; compacted = s.replica.Current().Compacted() { // compaction may lag
		last, err = s.Put(t.Context(), []byte("k"), value)
		require.NoError(t, err)
	}
	_, err = s.GetWith(t.Context(), []byte("k"), GetOptions{Revision: last - kept + 1})
	require.NoError(t, err)
	require.NoError(t, s.Close())
}

// The history of a large store may be as large as what is current, so that there is time to read
// all of it.
func TestALargeStoreKeepsMore(t *testing.T) {
	t.Parallel()
	n, err := node.Open(node.Options{Dir: t.TempDir(), Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	f, err := NewFactory(BTree, EngineOptions{})
	require.NoError(t, err)
	g, err := n.OpenGroup(node.GroupOptions{ID: 1, Name: "kv", Factory: f, ImageEveryBytes: 4 * history.SampleBytes})
	require.NoError(t, err)
	s, err := attach(bridge.Group(g), AttachOptions{KeepHistory: -1}, nil)
	require.NoError(t, err)
	const stretch = 16 // values
	value := make([]byte, history.SampleBytes/stretch)
	for i := range byte(4 * stretch) {
		_, err := s.Put(t.Context(), []byte{i}, value)
		require.NoError(t, err)
	}
	for g.SnapshotBytes() == 0 { // a snapshot begins only after an entry
		_, err := s.Put(t.Context(), []byte("small"), nil)
		require.NoError(t, err)
	}

	ended := make(chan error)
	go func() { ended <- s.KeepHistory(t.Context(), time.Hour, 1) }()
	for s.replica.Current().Compacted() == 0 {
		last, err := s.Put(t.Context(), []byte("k"), value)
		require.NoError(t, err)
		require.GreaterOrEqual(t, last, s.replica.Current().Compacted()+2*stretch-2)
	}
	require.NoError(t, n.Close())
	require.ErrorIs(t, <-ended, ErrClosed)
}

// A store compacts itself, and what is current stays.
func TestAStoreForgetsItsHistory(t *testing.T) {
	t.Parallel()
	s, err := Open(Options{Dir: t.TempDir(), KeepHistory: 20 * time.Millisecond, Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	var last Revision
	for range 10 {
		last, err = s.Put(t.Context(), []byte("k"), []byte("v"))
		require.NoError(t, err)
	}
	require.Eventually(t, func() bool {
		status, err := s.Status(t.Context())
		return err == nil && status.Compacted == last
	}, time.Minute, time.Millisecond)
	_, err = s.GetWith(t.Context(), []byte("k"), GetOptions{Revision: last - 1})
	require.ErrorIs(t, err, ErrCompacted)
	item, err := s.Get(t.Context(), []byte("k"))
	require.NoError(t, err)
	require.Equal(t, last, item.ModRevision)
	require.NoError(t, s.Close())
}

// KeepHistory returns when its group is closed.
func TestKeepingHistoryEndsWithTheGroup(t *testing.T) {
	t.Parallel()
	s, err := Open(Options{Dir: t.TempDir(), KeepHistory: -1, Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	ended := make(chan error)
	go func() { ended <- s.KeepHistory(t.Context(), time.Millisecond, 1) }()
	require.NoError(t, s.Close())
	require.ErrorIs(t, <-ended, ErrClosed)
}
