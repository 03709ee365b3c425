package archive

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestARefusedWriterDoesNotHideTheWinnersBackup(t *testing.T) {
	for _, prunes := range []bool{true, false} {
		withFixture(t, func(t *testing.T, f *fixture) {
			f.history(2)
			successor := *f
			successor.cluster = Cluster{Name: "orders", Timeline: 5, Lineage: []string{"b", "a"}}
			// The successor begins first, so its manifest has the lower name. It also commits first.
			storage := unreserved{slowManifests{f.disk, 2 * time.Second}}
			successor.Archive = &Archive{storage: storage, partBytes: 300, pageParts: 3}
			go successor.backup(BackupOptions{TakeOver: true})
			time.Sleep(time.Second)
			f.storage = slowManifests{f.disk, 2 * time.Second}
			var err error
			if prunes {
				_, err = f.PruneAs(t.Context(), "a", 0)
			} else {
				_, err = f.Backup(t.Context(), f, BackupOptions{})
			}
			require.ErrorIs(t, err, ErrOtherCluster)
			require.Equal(t, successor.cluster.Lineage, f.catalog().Lineage)
		})
	}
}

// unreserved makes a writer commit as release 0.11 does, which neither stores nor sees reservations.
type unreserved struct{ Storage }

func (s unreserved) Put(ctx context.Context, name string, data []byte) error {
	if isReservation(name) {
		return nil
	}
	return s.Storage.Put(ctx, name, data)
}

func (s unreserved) List(ctx context.Context, dir string) ([]string, error) {
	names, err := s.Storage.List(ctx, dir)
	return slices.DeleteFunc(names, isReservation), err
}

type slowManifests struct {
	*memory
	delay time.Duration
}

func (s slowManifests) Put(ctx context.Context, name string, data []byte) error {
	if manifestName.MatchString(name) {
		time.Sleep(s.delay)
	}
	return s.memory.Put(ctx, name, data)
}

func TestAContinuousBackupListsOnce(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		f.increments(1)
		_, lists := f.count(func() { f.increments(1) })
		require.Equal(t, 1, lists)

		own := f.Archive
		f.restart()
		f.history(1)
		f.Archive = own
		f.increments(1)
		require.Equal(t, span{14, 14, 15}, f.restore(Target{})["kv"], "it builds on another writer's backup")
	})
}

// staleRoot shows an earlier state of a storage until its root is listed.
type staleRoot struct {
	Storage
	current Storage
}

func (s *staleRoot) List(ctx context.Context, dir string) ([]string, error) {
	if dir == "." {
		s.Storage = s.current
		return []string{latestFile}, nil
	}
	return s.Storage.List(ctx, dir)
}

func TestAnArchiveIsEmptyOnlyIfAListingSaysSo(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		f.backup(BackupOptions{})
		f.storage = &staleRoot{new(memory), f.disk}
		f.requireCurrent()
	})
}

// The other writer's manifest arrives before each step of the next backup, and that writer then stalls.
func TestNothingBuildsOnAManifestThatHasLostItsRace(t *testing.T) {
	atEveryStep(t, 1, func(t *testing.T, f *fixture, n int) bool {
		late, err := f.load(t.Context())
		require.NoError(t, err)
		f.backup(BackupOptions{Full: true})
		winner, err := f.load(t.Context())
		require.NoError(t, err)
		late.Sequence = winner.Sequence
		late.Run = "ffffffffffffffff-ffffffff"
		reached := f.disk.at(n, func() error { return f.putManifest(t.Context(), late.name(), late.manifest) })
		f.backup(BackupOptions{})
		again := reached()
		require.Len(t, f.catalog().Series[0].Groups[0].Ranges, 2)
		return again
	})
}
