package archive

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
)

func TestPruneKeepsEveryTimeInTheWindow(t *testing.T) {
	for _, seconds := range tier.Pick([]int{0, 9, 45, 63}, []int{0, 9, 18, 27, 36, 45, 54, 63}) {
		keep := time.Duration(seconds) * time.Second
		withFixture(t, func(t *testing.T, f *fixture) {
			f.store.retained = 4
			for range 6 {
				f.history(1)
				f.log.base = len(f.log.records) - 3
			}
			end, before := time.Now(), map[time.Duration]map[string]span{}
			for age := time.Duration(0); age <= keep; age += time.Second {
				before[age] = f.restore(Target{Time: end.Add(-age)})
			}
			time.Sleep(1000 * time.Hour) // without backups, nothing more expires
			pruned, err := f.Prune(t.Context(), keep)
			require.NoError(t, err)
			f.verify()
			for age, want := range before {
				require.Equal(t, want, f.restore(Target{Time: end.Add(-age)}))
			}
			if keep < 50*time.Second {
				require.Positive(t, pruned.Bytes)
				_, err = f.readers(Target{Time: end.Add(-keep - 15*time.Second)})
				require.ErrorIs(t, err, ErrOutOfRange)
			}
			l, err := f.load(t.Context())
			require.NoError(t, err)
			names, _, err := f.collect(t.Context(), l.branches(), func(branch) bool { return true })
			require.NoError(t, err)
			require.Len(t, f.disk.files, len(names)+2)

			f.history(2)
			f.requireLatest(61)
		})
	}
}

func TestPruneRemovesOldTimelines(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		f.history(1)
		f.cluster.Timeline = 5
		f.backup(BackupOptions{TakeOver: true})
		f.history(1)
		f.cluster.Unconfirmed = true
		f.history(2)
		_, err := f.Prune(t.Context(), time.Second)
		require.NoError(t, err)
		catalog, err := f.Open(t.Context())
		require.NoError(t, err)
		require.Len(t, catalog.Series, 2, "the last confirmed backup stays")
		require.Equal(t, []any{uint64(5), false}, []any{catalog.Series[0].Timeline, catalog.Series[0].Unconfirmed})
		f.requireLatest(33)
	})
}

func TestPruneRemovesOnlyOldLeftovers(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		f.backup(BackupOptions{})
		f.disk.files["data/notes.txt"] = []byte("not ours")
		files := len(f.disk.files)
		f.write(1)
		f.disk.before = func(name string) error {
			if manifestName.MatchString(name) {
				return errors.New("killed")
			}
			return nil
		}
		require.Error(t, operations["backup"](f))
		f.disk.before = nil
		leftovers := len(f.disk.files) - files
		require.Positive(t, leftovers)
		for _, want := range []int{0, leftovers} {
			time.Sleep(maxRun + time.Minute)
			pruned, err := f.Prune(t.Context(), 0)
			require.NoError(t, err)
			require.Equal(t, want, pruned.Files)
		}
		require.Len(t, f.disk.files, files)
		f.requireLatest(5)
	})
}

func TestARunThatOutlivesItsFilesIsDiscarded(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		f.disk.at(6, func() error { time.Sleep(maxRun + 1); return nil })
		require.ErrorContains(t, operations["backup"](f), "is discarded")
	})
}

func TestPruneKeepsRecentBackupsOfATimelineWithAFailedGroup(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		f.backup(BackupOptions{})
		time.Sleep(2 * time.Hour)
		f.write(1)
		f.store.err = errors.New("no leader")
		partial, err := f.Backup(t.Context(), f, BackupOptions{})
		require.ErrorIs(t, err, f.store.err)
		f.store.err, f.cluster.Timeline = nil, 5
		f.backup(BackupOptions{TakeOver: true})
		f.history(1)

		_, err = f.Prune(t.Context(), time.Hour)
		require.NoError(t, err)
		f.verify()
		catalog, err := f.Open(t.Context())
		require.NoError(t, err)
		require.Len(t, catalog.Series, 2)
		require.Equal(t, partial.Groups[0].Index, last(catalog.Series[0].Groups[1].Ranges).LastIndex)
	})
}

func TestALargeArchiveIsSweptLessOften(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		f.backup(BackupOptions{})
		files := len(f.disk.files)
		interrupted := f.newWriter(f.newMeter(0))
		for range 2 * sweptPerHour {
			_, err := interrupted.write(t.Context(), "log", nil)
			require.NoError(t, err)
		}
		prune := func() { require.NoError(t, operations["prune"](f)) }
		gets, _ := f.count(prune)
		require.Equal(t, 4, gets, "two manifests and two index files")
		time.Sleep(time.Hour)
		gets, _ = f.count(prune)
		require.Equal(t, 2, gets)
		time.Sleep(2 * maxRun)
		prune()
		require.Len(t, f.disk.files, files)
	})
}

func TestPruneKeepsTheGroupsThatASurvivorsBackupLacks(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		f.log.placement = &Placement{Replicas: 1}
		f.backup(BackupOptions{})
		f.cluster.Unconfirmed = true
		f.history(2)
		time.Sleep(2 * time.Hour)
		_, err := f.Backup(t.Context(), holder{f, f.store.ID}, BackupOptions{AllowUnconfirmed: true})
		require.ErrorIs(t, err, ErrNotHeld)
		f.requireLatest(19)

		_, err = f.Prune(t.Context(), time.Hour)
		require.NoError(t, err)
		f.requireLatest(19)
		require.Len(t, f.catalog().Series, 3, "only the first unconfirmed backup has expired")
	})
}
