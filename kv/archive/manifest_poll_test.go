package archive

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
)

type countedPolls struct {
	Storage
	gets atomic.Int64
}

func (*countedPolls) Polled() bool { return true }

func (s *countedPolls) Get(ctx context.Context, name string) ([]byte, error) {
	s.gets.Add(1)
	return s.Storage.Get(ctx, name)
}

func TestAPollDownloadsEachManifestOnce(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		storage := &countedPolls{Storage: f.disk}
		standby := New(storage, Options{})
		for range 3 {
			f.history(1)
			want, err := f.Open(t.Context())
			require.NoError(t, err)
			for range 3 {
				got, err := standby.Open(t.Context())
				require.NoError(t, err)
				require.Equal(t, want.Series[0].Groups, got.Series[0].Groups)
			}
			require.EqualValues(t, 1, storage.gets.Swap(0))
		}

		f.disk.files[latestFile][0]++
		_, err := standby.Check(t.Context())
		require.ErrorAs(t, err, new(*DamageError))

		clear(f.disk.files)
		_, err = standby.Open(t.Context())
		require.ErrorIs(t, err, ErrEmpty)
	})
}

func TestAPollChoosesTheManifestThatALoadDoes(t *testing.T) {
	won := numbered(0, 5)
	lost := numbered(0, 5)
	lost.Run = "0000000000000001-00000000"
	for name, test := range map[string]struct{ added, current *manifest }{
		"a late prune":           {numbered(1, 4), won},
		"a writer that has lost": {lost, won},
		"a running prune":        {numbered(1, 6), numbered(1, 6)},
	} {
		withFixture(t, func(t *testing.T, f *fixture) {
			standby := New(&countedPolls{Storage: f.disk}, Options{})
			f.storeManifests(won, won)
			_, err := standby.loadForCatalog(t.Context())
			require.NoError(t, err, name)
			f.storeManifests(won, won, test.added)
			l, err := standby.loadForCatalog(t.Context())
			require.NoError(t, err, name)
			require.Equal(t, test.current.name(), l.name(), name)
		})
	}
}

// withLargeManifest makes the fixture's storage a polled one, and its manifest large.
func withLargeManifest(t *testing.T, test func(*testing.T, *fixture, *countedPolls)) {
	withFixture(t, func(t *testing.T, f *fixture) {
		storage := &countedPolls{Storage: f.storage}
		f.storage = storage
		f.cluster.Name = strings.Repeat("n", largeManifest)
		f.backup(BackupOptions{})
		storage.gets.Store(0)
		test(t, f, storage)
	})
}

func TestAContinuousBackupDownloadsALargeManifestOnlyIfItIsNew(t *testing.T) {
	withLargeManifest(t, func(t *testing.T, f *fixture, storage *countedPolls) {
		f.backup(BackupOptions{SkipCheck: true})
		require.Zero(t, storage.gets.Load())

		other := *f
		other.restart()
		other.history(1)
		storage.gets.Store(0)
		f.backup(BackupOptions{SkipCheck: true})
		require.EqualValues(t, 1, storage.gets.Load())
		f.requireLatest(12)
	})
}

func TestDamageToALargeManifestIsFoundAndRepaired(t *testing.T) {
	for harm := range harms {
		for _, both := range []bool{false, true} {
			withLargeManifest(t, func(t *testing.T, f *fixture, _ *countedPolls) {
				for _, skipCheck := range []bool{true, false} {
					harms[harm](f.disk.files, latestFile)
					if both {
						harms[harm](f.disk.files, f.seen.Load().name)
					}
					_, err := f.Check(t.Context())
					require.Error(t, err, harm)
					result := f.backup(BackupOptions{SkipCheck: skipCheck})
					require.True(t, skipCheck || result.Repaired != "", harm)
					_, err = New(f.disk, Options{}).Check(t.Context())
					require.NoError(t, err, harm)
				}
			})
		}
	}
}
