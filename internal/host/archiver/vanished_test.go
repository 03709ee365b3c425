package archiver_test

import (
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

func TestAnIdleNodeMissesItsArchiveUntilItIsMoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dirs := []string{filepath.Join(t.TempDir(), "backups")}
		c := startWithDirs(t, dirs)
		time.Sleep(10 * time.Minute)
		require.NoError(t, os.RemoveAll(dirs[0]))
		time.Sleep(15 * time.Second)
		require.Regexp(t, "has vanished.*backup create --take-over", archiveProblem(c.Host(0)))
		require.ErrorContains(t, c.Host(0).Close(), "has vanished")
		c.Crash(0)

		c.Restart(0)
		_, err := c.Store(0).Put(t.Context(), []byte("later"), nil)
		require.NoError(t, err)
		time.Sleep(15 * time.Second)
		require.Contains(t, archiveProblem(c.Host(0)), "has vanished")
		require.NoFileExists(t, filepath.Join(dirs[0], "latest"))
		c.Crash(0)

		dirs[0] = t.TempDir()
		c.Restart(0)
		time.Sleep(15 * time.Second)
		require.Empty(t, archiveProblem(c.Host(0)))
		requireBackup(t, dirs[0])
	})
}

func TestALostManifestIsNoVanishedArchive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		c := startWithDirs(t, []string{dir})
		time.Sleep(12 * time.Second)
		for _, name := range []string{"latest", "manifests", "members"} {
			require.NoError(t, os.RemoveAll(filepath.Join(dir, name)))
		}
		time.Sleep(15 * time.Second)
		require.NotContains(t, archiveProblem(c.Host(0)), "vanished")
		requireBackup(t, dir)
	})
}

// An empty destination does not refuse a backup without a key, so the bare command would store plain data.
func TestTheAdviceForAVanishedArchiveKeepsItEncrypted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := filepath.Join(t.TempDir(), "backups")
		c := kvtest.NewWith(t, 1, kvtest.Options{Configure: func(_ int, opts *kv.HostOptions) {
			opts.Archive.Storage = archive.Dir(dir)
			opts.Archive.Encrypt = func(plain []byte) ([]byte, error) { return append([]byte("key"), plain...), nil }
		}})
		time.Sleep(12 * time.Second)
		require.NoError(t, os.RemoveAll(dir))
		time.Sleep(15 * time.Second)
		require.Regexp(t, "has vanished.*--take-over.*--recipient", archiveProblem(c.Host(0)))
		c.Crash(0)
	})
}
