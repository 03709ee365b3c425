package archive

import (
	"context"
	"errors"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func (m *memory) Sizes(ctx context.Context, dir string) (map[string]int64, error) {
	names, err := m.List(ctx, dir)
	m.mu.Lock()
	defer m.mu.Unlock()
	sizes := map[string]int64{}
	for _, name := range names {
		sizes[name] = int64(len(m.files[name]))
	}
	return sizes, err
}

// restart continues as another process would.
func (f *fixture) restart() {
	f.Archive = &Archive{storage: f.storage, partBytes: f.partBytes, pageParts: f.pageParts}
}

// requireCurrent checks that a restore equals the source.
func (f *fixture) requireCurrent() {
	f.t.Helper()
	spans := f.restore(Target{})
	for _, g := range f.groups {
		require.Equal(f.t, len(g.records), spans[g.Name].to, g.Name)
	}
}

func TestABackupReplacesAnyLostFile(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		f.store.retained = 5
		f.backup(BackupOptions{})
		time.Sleep(24 * time.Hour)
		f.write(8)
		f.backup(BackupOptions{})
		intact := f.disk.files
		for name := range intact {
			for harm, storage := range map[string]Storage{"remove": struct{ Storage }{f.disk}, "truncate": f.disk} {
				f.storage = storage
				f.disk.files = maps.Clone(intact)
				harms[harm](f.disk.files, name)
				_, err := f.Check(t.Context())
				require.ErrorContains(t, err, name)
				result := f.backup(BackupOptions{})
				require.Contains(t, result.Repaired+strings.Join(result.Damage, ""), name)
				f.requireCurrent()
				_, err = f.Check(t.Context())
				require.NoError(t, err)
			}
		}
	})
}

func TestOnlyTheOwnerReplacesAnUnreadableManifest(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		truncateAll := func() {
			for name := range f.disk.files {
				harms["empty"](f.disk.files, name)
			}
		}
		f.history(2)
		truncateAll()
		require.NotEmpty(t, f.backup(BackupOptions{}).Repaired)
		f.requireCurrent()

		truncateAll()
		f.restart()
		require.ErrorContains(t, operations["backup"](f), "--take-over")
		f.cluster.Rehearsal = true
		_, err := f.Backup(t.Context(), f, BackupOptions{TakeOver: true})
		require.ErrorIs(t, err, errChecksum)
		f.cluster.Rehearsal = false
		f.backup(BackupOptions{TakeOver: true})
		f.requireLatest(19)
	})
}

func TestAConcurrentPruneIsNotDamage(t *testing.T) {
	atEveryStep(t, 3, func(t *testing.T, f *fixture, n int) bool {
		reached := f.disk.at(n, func() error { return operations["prune"](f) })
		_, err := f.Check(t.Context())
		require.NoError(t, err)
		return reached()
	})
}

// outbidding lets a backup outbid another writer during each listing of data files.
type outbidding struct {
	Storage
	other *fixture
}

func (s outbidding) List(ctx context.Context, dir string) ([]string, error) {
	if strings.HasPrefix(dir, dataDir) {
		rival, err := s.other.load(ctx)
		require.NoError(s.other.t, err)
		rival.Generation++
		s.other.disk.files[rival.name()+reservedSuffix] = nil
		s.other.write(1)
		s.other.backup(BackupOptions{SkipCheck: true})
	}
	return s.Storage.List(ctx, dir)
}

func TestACheckFindsALostFileWhileWritersOutbidEachOther(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		f.history(1)
		l, err := f.load(t.Context())
		require.NoError(t, err)
		lost := l.branches()[0].File.Name
		delete(f.disk.files, lost)
		_, err = New(outbidding{f.disk, f}, Options{}).Check(t.Context())
		require.ErrorContains(t, err, lost)
	})
}

func TestNoNeededFileIsMuchOlderThanKeep(t *testing.T) {
	const keep = 8 * time.Hour
	for _, load := range []string{"idle", "keys", "streams"} {
		withFixture(t, func(t *testing.T, f *fixture) {
			for hour := range 20 {
				if load != "idle" {
					f.write(1)
				}
				if load == "streams" {
					f.store.retained = len(f.store.records)
				}
				f.backup(BackupOptions{SnapshotEvery: time.Hour, RenewAfter: keep / 2})
				_, err := f.Prune(t.Context(), keep)
				require.NoError(t, err)
				maps.DeleteFunc(f.disk.files, func(name string, _ []byte) bool {
					started, ok := runStart(name)
					return ok && time.Since(timeOf(started)) > keep*3/2
				})
				_, err = f.Check(t.Context())
				require.NoError(t, err, load)
				if hour > 8 {
					f.restore(Target{Time: time.Now().Add(-keep)})
				}
				time.Sleep(time.Hour)
			}
			f.requireLatest(len(f.log.records))
			if load != "streams" {
				require.Len(t, f.catalog().Series[0].Groups[0].Ranges, 1, "the store has no needless copy")
			}
		})
	}
}

// limited is a storage with room for a number of files.
type limited struct {
	*memory
	room int
}

var errFull = errors.New("no space left")

func (l limited) Put(ctx context.Context, name string, data []byte) error {
	if len(l.files) >= l.room {
		return errFull
	}
	return l.memory.Put(ctx, name, data)
}

func TestAFullStorageRecovers(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		f.history(4)
		files := len(f.disk.files)
		f.write(7)
		f.storage = limited{f.disk, files + 1}
		require.ErrorIs(t, operations["backup"](f), errFull)
		require.Len(t, f.disk.files, files, "a failed backup uses no space")

		f.storage = limited{f.disk, files}
		require.NoError(t, operations["prune"](f))
		f.backup(BackupOptions{})
		f.requireLatest(40)
	})
}

func TestALostPlacedGroupDoesNotStallPruning(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		f.log.placement = &Placement{Replicas: 1}
		f.backup(BackupOptions{})
		f.log.err = ErrNotHeld
		for range 3 {
			f.store.add(5, "later")
			require.ErrorIs(t, operations["backup"](f), ErrNotHeld)
		}
		_, err := f.Prune(t.Context(), 0)
		require.NoError(t, err)
		require.Equal(t, 1, f.catalog().Series[0].Groups[0].Ranges[0].Snapshots)
		f.requireCurrent()
	})
}

func TestABackupNoticesThatBothManifestsWereDeleted(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		deleteManifests := func() {
			maps.DeleteFunc(f.disk.files, func(name string, _ []byte) bool { return !strings.HasPrefix(name, dataDir) })
		}
		first := f.backup(BackupOptions{})
		time.Sleep(25 * time.Hour)
		f.write(3)
		deleteManifests()
		result := f.backup(BackupOptions{SkipCheck: true})
		require.NotEmpty(t, result.Repaired)
		require.False(t, result.Groups[0].Full)
		f.restore(Target{Time: first.Time})
		f.requireCurrent()

		deleteManifests()
		f.restart()
		require.Contains(t, f.backup(BackupOptions{}).Repaired, "earlier backups are lost")
		f.requireCurrent()
	})
}
