package archive

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/raft"
)

// distant is a Storage in which storing a file takes 100 ms.
type distant struct {
	*memory
	mu sync.Mutex
	// bytes is the size of the data files that are being stored, and peak its highest value.
	bytes, peak int
	// fails, if set, selects the data files that are not stored.
	fails func() bool
}

func (d *distant) Put(ctx context.Context, name string, data []byte) error {
	if !strings.HasPrefix(name, dataDir) {
		return errors.Join(clock.Sleep(ctx, 100*time.Millisecond), d.memory.Put(ctx, name, data))
	}
	d.mu.Lock()
	d.bytes += len(data)
	d.peak = max(d.peak, d.bytes)
	fails := d.fails != nil && d.fails()
	d.mu.Unlock()
	err := clock.Sleep(ctx, 100*time.Millisecond)
	d.mu.Lock()
	d.bytes -= len(data)
	d.mu.Unlock()
	switch {
	case err != nil:
		return err
	case fails:
		return errors.New("the storage is unavailable")
	}
	return d.memory.Put(ctx, name, data)
}

func newDistantFixture(t *testing.T, groups int) (*fixture, *distant) {
	f := newFixture(t)
	storage := &distant{memory: f.disk}
	f.Archive = New(storage, Options{})
	f.pageParts = 3
	f.addStores(groups - len(f.groups))
	return f, storage
}

func (f *fixture) addStores(count int) {
	for range count {
		f.addGroup(fmt.Sprint("tenant-", len(f.groups)), Store).add(5, "secret")
	}
}

// requireRestores checks that the archive is intact, and has all entries of the groups in a result.
func (f *fixture) requireRestores(result Result) {
	f.t.Helper()
	f.verify()
	restored := f.restore(Target{})
	for _, g := range result.Groups {
		require.Equal(f.t, len(f.group(g.Name).records), restored[g.Name].to, g.Name)
	}
}

func TestManyGroupsAreUploadedSideBySide(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, _ := newDistantFixture(t, 100)
		backUp := func(kind string, opts BackupOptions) {
			f.write(1)
			began := time.Now()
			result := f.backup(opts)
			require.Less(t, time.Since(began), 5*time.Second, kind)
			require.Len(t, result.Groups, len(f.groups), kind)
			f.requireRestores(result)
		}
		backUp("first", BackupOptions{})
		for range f.pageParts {
			backUp("increment", BackupOptions{})
		}
		backUp("full", BackupOptions{Full: true, Interval: time.Second})
		f.addStores(100)
		backUp("new groups", BackupOptions{})
	})
}

func TestUploadsTakeTheMemoryOfOneFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, storage := newDistantFixture(t, 50)
		f.partBytes = 2000
		f.requireRestores(f.backup(BackupOptions{}))
		require.LessOrEqual(t, storage.peak, f.partBytes)
	})
}

// watchedSource calls a function in each read of the log.
type watchedSource struct {
	Source
	called func()
}

func (s watchedSource) Records(ctx context.Context, group string, after raft.EntryID, maxBytes int) ([]byte, error) {
	s.called()
	return s.Source.Records(ctx, group, after, maxBytes)
}

func TestBackupCallsItsUserFromOneGoroutine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		goroutine := func() string {
			header := make([]byte, 64)
			return strings.Fields(string(header[:runtime.Stack(header, false)]))[1]
		}
		own := goroutine()
		called := func() { assert.Equal(t, own, goroutine()) }
		f, _ := newDistantFixture(t, 10)
		reported := map[string]bool{}
		f.opts.Encrypt = func(plain []byte) ([]byte, error) {
			called()
			return plain, nil
		}
		f.opts.Progress = func(p Progress) {
			called()
			reported[p.Group] = true
		}
		_, err := f.Backup(t.Context(), watchedSource{f, called}, BackupOptions{})
		require.NoError(t, err)
		require.Len(t, reported, len(f.groups))
	})
}

func TestNoManifestListsAFailedUpload(t *testing.T) {
	for seed := range uint64(10) {
		t.Run(fmt.Sprint("seed-", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f, storage := newDistantFixture(t, 8)
				storage.fails = func() bool { return storage.bytes > 1000 }
				_, err := f.Backup(t.Context(), f, BackupOptions{})
				require.Error(t, err)
				require.Empty(t, f.disk.files, "a first backup has all groups or none")
				storage.fails = nil
				f.backup(BackupOptions{})

				faults := rand.New(rand.NewPCG(seed, 0))
				storage.fails = func() bool { return faults.IntN(8) == 0 }
				for round := range 8 {
					f.write(1)
					f.addStores(1)
					opts := BackupOptions{Full: round%3 == 2, Interval: time.Duration(round%2) * 50 * time.Millisecond}
					result, err := f.Backup(t.Context(), f, opts)
					require.True(t, err != nil || len(result.Groups) == len(f.groups))
					require.Zero(t, f.open)
					f.requireRestores(result)
				}
			})
		})
	}
}

func TestALastBackupThatRunsOutOfTimeKeepsTheFinishedGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, _ := newDistantFixture(t, 400)
		f.backup(BackupOptions{})
		f.write(1)
		f.cluster.AsOf = time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), 1100*time.Millisecond)
		defer cancel()
		result, err := f.Backup(ctx, f, BackupOptions{})
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Len(t, result.Groups, 5*maxUploads)
		f.requireRestores(result)
	})
}
