package archive

import (
	"context"
	"maps"
	"path"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// counted is a storage that counts its reads and listings.
type counted struct {
	Storage
	gets, lists atomic.Int64
}

func (c *counted) Get(ctx context.Context, name string) ([]byte, error) {
	c.gets.Add(1)
	return c.Storage.Get(ctx, name)
}

func (c *counted) List(ctx context.Context, dir string) ([]string, error) {
	c.lists.Add(1)
	return c.Storage.List(ctx, dir)
}

func (f *fixture) count(action func()) (gets, lists int) {
	c := &counted{Storage: f.storage}
	f.storage = c
	action()
	f.storage = c.Storage
	return int(c.gets.Load()), int(c.lists.Load())
}

func (f *fixture) increments(n int) {
	for range n {
		f.write(1)
		f.backup(BackupOptions{SkipCheck: true})
	}
}

func TestARestoreReadsSmallIncrementsMerged(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		f.partBytes = 1 << 20
		f.increments(82)
		time.Sleep(3 * maxRun)
		_, err := f.Prune(t.Context(), time.Hour)
		require.NoError(t, err)
		gets, _ := f.count(f.requireCurrent)
		require.Less(t, gets, 10)
		for index := 7; index <= len(f.log.records); index += 7 {
			require.Equal(t, index, f.restore(Target{Time: timeOf(f.log.records[index-1].Time)})["log"].to)
		}

		// Release 0.6 prunes the merged files.
		maps.DeleteFunc(f.disk.files, func(name string, _ []byte) bool { return path.Ext(name) == ".logs" })
		f.requireLatest(87)
		require.Empty(t, f.backup(BackupOptions{}).Damage)
	})
}

func TestMergedFilesExpireWithTheirEntries(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		f.partBytes = 1 << 20
		f.increments(8)
		f.log.base = len(f.log.records) // The next page can't be merged.
		f.increments(2)
		f.requireLatest(15)
		f.backup(BackupOptions{Full: true})
		_, err := f.Prune(t.Context(), 0)
		require.NoError(t, err)
		for name := range f.disk.files {
			require.NotEqual(t, ".logs", path.Ext(name))
		}
	})
}
