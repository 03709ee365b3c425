package archive

import (
	"context"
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
