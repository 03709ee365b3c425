package archiver_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

// startWithDirs returns a cluster whose nodes archive to the directories that dirs names at their start, if any.
func startWithDirs(t *testing.T, dirs []string) *kvtest.Cluster {
	c := kvtest.NewWith(t, len(dirs), kvtest.Options{Configure: func(i int, opts *kv.HostOptions) {
		if dirs[i] != "" {
			opts.Archive.Storage = archive.Dir(dirs[i])
		}
	}})
	_, err := c.Store(0).Put(t.Context(), []byte("order"), nil)
	require.NoError(t, err)
	return c
}

func requireBackup(t *testing.T, dir string) {
	_, err := archive.New(archive.Dir(dir), archive.Options{}).Verify(context.Background())
	require.NoError(t, err)
}

func TestSeparateArchivesGetBackupsAndFailTheLastClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dirs := []string{t.TempDir(), t.TempDir(), t.TempDir()}
		c := startWithDirs(t, dirs)
		time.Sleep(10 * time.Second)
		require.Empty(t, archiveProblem(c.Host(0)), "the grace period has not ended")
		time.Sleep(time.Minute)
		for i, dir := range dirs {
			require.Contains(t, archiveProblem(c.Host(i)), "don't share one archive")
			requireBackup(t, dir)
		}
		require.NoError(t, c.Host(0).Close())
		require.NoError(t, c.Host(1).Close())
		time.Sleep(time.Minute)
		require.ErrorContains(t, c.Host(2).Close(), "don't share one archive")
		c.Crash(2)
	})
}

func TestAPeerWithoutAnArchiveIsNotMissed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startWithDirs(t, []string{t.TempDir(), "", ""})
		time.Sleep(time.Minute)
		require.Empty(t, archiveProblem(c.Host(0)))
		c.Stop(1)
		c.Stop(2)
		require.NoError(t, c.Host(0).Close())
	})
}

func TestRemovedRecordsAreWrittenAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		c := startWithDirs(t, []string{dir, dir, dir})
		time.Sleep(time.Minute)
		c.Stop(2)
		require.NoError(t, os.RemoveAll(filepath.Join(dir, "members")))
		c.Restart(2)
		for range 60 {
			time.Sleep(time.Second)
			require.Empty(t, archiveProblem(c.Host(2)))
		}
	})
}

func TestTheLastNodeLearnsOfRecordsFromPeersThatClose(t *testing.T) {
	// With one of these delays, the peers write their records and close between two checks of the last node.
	for _, delay := range []time.Duration{0, 2 * time.Second, 4 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			peers := &share{Storage: archive.Dir(t.TempDir())}
			peers.denied.Store(true)
			storages := []archive.Storage{peers, peers, archive.Dir(t.TempDir())}
			c := kvtest.NewWith(t, 3, kvtest.Options{Configure: func(i int, opts *kv.HostOptions) {
				opts.Archive.Storage = storages[i]
			}})
			time.Sleep(10*time.Second + delay)
			peers.denied.Store(false)
			time.Sleep(1200 * time.Millisecond)
			closed := make(chan error, 1)
			go func() { closed <- c.Host(0).Close() }()
			require.NoError(t, errors.Join(c.Host(1).Close(), <-closed))
			require.ErrorContains(t, c.Host(2).Close(), "don't share one archive")
			c.Crash(2)
		})
	}
}
