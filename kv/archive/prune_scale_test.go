package archive

import (
	"context"
	"maps"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/raft"
)

// meteredData takes a second for each delete, and counts the reads and listings of data files.
type meteredData struct {
	Storage
	reads, listings atomic.Int64
}

func (s *meteredData) Get(ctx context.Context, name string) ([]byte, error) {
	if strings.HasPrefix(name, dataDir) {
		s.reads.Add(1)
	}
	return s.Storage.Get(ctx, name)
}

func (s *meteredData) List(ctx context.Context, dir string) ([]string, error) {
	if strings.HasPrefix(dir, dataDir) {
		s.listings.Add(1)
	}
	return s.Storage.List(ctx, dir)
}

func (s *meteredData) Delete(ctx context.Context, name string) error {
	time.Sleep(time.Second)
	return s.Storage.Delete(ctx, name)
}

func TestAPrunesWorkFollowsWhatHasExpired(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		f.groups = f.groups[:1]
		f.increments(100)
		f.history(1)
		cutoff := time.Now()
		f.increments(1000)
		storage := &meteredData{Storage: f.disk}
		f.storage = storage
		f.uploadFiles = maxUploads
		f.nextSweep.Store(time.Now().Add(time.Hour).UnixNano())

		began, files := time.Now(), len(f.disk.files)
		pruned, err := f.Prune(t.Context(), time.Since(cutoff))
		require.NoError(t, err)
		require.Greater(t, pruned.Files, 150)
		require.Equal(t, files-len(f.disk.files), pruned.Files)
		require.Less(t, time.Since(began), 15*time.Second)
		require.Less(t, storage.reads.Load(), int64(70), "the archive has 550 index files")
		require.Zero(t, storage.listings.Load())
		f.verify()
	})
}

// hangingDeletes never completes a delete.
type hangingDeletes struct{ Storage }

func (hangingDeletes) Delete(ctx context.Context, _ string) error {
	<-ctx.Done()
	return ctx.Err()
}

func TestABackupDoesNotWaitForDeletesThatHang(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		f.increments(1)
		f.storage = hangingDeletes{f.disk}
		require.NotEmpty(t, f.backup(BackupOptions{}).Undeleted)
	})
}

// shareWithSuccessor makes two series that list some of the same files in different index files. The first has
// further entries in the groups that go on. It returns the successor's last index.
func (f *fixture) shareWithSuccessor(shared int, goOn ...*fakeGroup) (end int) {
	f.backup(BackupOptions{})
	f.increments(shared)
	restored := len(f.store.records)
	for range 9 {
		for _, g := range goOn {
			g.add(1, "secret")
		}
		f.backup(BackupOptions{SkipCheck: true})
	}
	f.cluster = Cluster{Name: "orders", Timeline: uint64(time.Now().UnixMicro()), Lineage: []string{"b", "a"}}
	for _, g := range f.groups {
		g.records = g.records[:restored]
		g.add(1, "successor")
	}
	_, err := f.Backup(f.t.Context(), restoredSource{f, raft.Index(restored)}, BackupOptions{})
	require.NoError(f.t, err)
	f.increments(9)
	return restored + 10
}

func TestAnExpiredSeriesLeavesTheFilesThatAnotherShares(t *testing.T) {
	for shared := range 10 {
		// If the log does not go on, its last expired file is shared, and may begin an index file of the successor.
		for _, goOn := range []int{1, 2} {
			withFixture(t, func(t *testing.T, f *fixture) {
				end := f.shareWithSuccessor(shared, f.groups[:goOn]...)
				require.Len(t, f.catalog().Series, 2)
				_, err := f.Prune(t.Context(), 0)
				require.NoError(t, err)
				require.Len(t, f.catalog().Series, 1)
				f.requireLatest(end)
			})
		}
	}
}

func TestAnExpiredSeriesLeavesTheFilesThatAnUnreadableIndexMayList(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		end := f.shareWithSuccessor(4, f.groups...)
		intact := f.disk.files
		indexes := 0
		for name := range intact {
			if !strings.HasSuffix(name, ".index") {
				continue
			}
			indexes++
			f.disk.files = maps.Clone(intact)
			f.Archive = &Archive{storage: f.disk}
			delete(f.disk.files, name)
			pruned, _ := f.Prune(t.Context(), 0) // It reports the index if the successor needs that.
			require.Positive(t, pruned.Files)

			f.disk.files[name] = intact[name]
			f.requireLatest(end)
		}
		require.Positive(t, indexes)
	})
}
