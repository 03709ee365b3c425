package archiver_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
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
		require.Regexp(t, "has vanished.*begin-anew", archiveProblem(c.Host(0)))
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

func TestCloseFailsAtOnceWithoutItsArchiveAndNamesAStepThatWorks(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		t.Run(fmt.Sprint(nodes), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dir := filepath.Join(t.TempDir(), "backups")
				c := startWithDirs(t, slices.Repeat([]string{dir}, nodes))
				time.Sleep(20 * time.Second)
				require.NoError(t, os.RemoveAll(dir))
				for i := range nodes {
					began := time.Now()
					err := c.Host(i).Close()
					require.Less(t, time.Since(began), 10*time.Second)
					if i < nodes-1 {
						require.NoError(t, err, "a running replica has the writes")
					} else {
						require.ErrorContains(t, err, `create an empty file named "begin-anew"`)
					}
					c.Crash(i)
				}

				beginAnew(t, dir)
				for i := range nodes {
					c.Restart(i)
				}
				_, err := c.Store(0).Put(t.Context(), []byte("later"), nil)
				require.NoError(t, err)
				for i := range nodes {
					require.NoError(t, c.Host(i).Close())
					c.Crash(i)
				}
				requireBackup(t, dir)
				require.NoFileExists(t, filepath.Join(dir, "begin-anew"))
			})
		})
	}
}

func TestCloseFailsAtOnceWithoutAnIntactManifestAndNamesAStepThatWorks(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		t.Run(fmt.Sprint(nodes), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dir := t.TempDir()
				c := startWithDirs(t, slices.Repeat([]string{dir}, nodes))
				time.Sleep(20 * time.Second)
				for i := range nodes {
					c.Crash(i) // A running node would put back the manifest in its memory.
				}
				manifests, err := filepath.Glob(filepath.Join(dir, "manifests", "*"))
				require.NoError(t, err)
				for _, name := range append(manifests, filepath.Join(dir, "latest")) {
					require.NoError(t, os.WriteFile(name, []byte("garbage"), 0o600))
				}
				for i := range nodes {
					c.Restart(i)
				}
				_, err = c.Store(0).Put(t.Context(), []byte("later"), nil)
				require.NoError(t, err)
				for i := range nodes {
					began := time.Now()
					err := c.Host(i).Close()
					require.Less(t, time.Since(began), 10*time.Second)
					if i < nodes-1 {
						require.NoError(t, err, "a running replica has the writes")
					} else {
						require.ErrorContains(t, err, `move "data", "latest" and "manifests" out`)
						require.ErrorContains(t, err, `create an empty file named "begin-anew"`)
					}
					c.Crash(i)
				}

				aside := t.TempDir()
				for _, name := range []string{"data", "latest", "manifests"} {
					require.NoError(t, os.Rename(filepath.Join(dir, name), filepath.Join(aside, name)))
				}
				beginAnew(t, dir)
				for i := range nodes {
					c.Restart(i)
				}
				time.Sleep(20 * time.Second)
				requireBackup(t, dir)
				require.NoFileExists(t, filepath.Join(dir, "begin-anew"))
			})
		})
	}
}

func beginAnew(t *testing.T, dir string) {
	require.NoError(t, os.MkdirAll(dir, 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "begin-anew"), nil, 0o600))
}

func TestARunningNodeBeginsAnewOnceAndKeepsItsArchiveEncrypted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := filepath.Join(t.TempDir(), "backups")
		c := kvtest.NewWith(t, 1, kvtest.Options{Configure: func(_ int, opts *kv.HostOptions) {
			opts.Archive.Storage = archive.Dir(dir)
			opts.Archive.Encrypt = func(plain []byte) ([]byte, error) { return append([]byte("key"), plain...), nil }
		}})
		time.Sleep(12 * time.Second)
		require.NoError(t, os.RemoveAll(dir))
		time.Sleep(15 * time.Second)
		require.Contains(t, archiveProblem(c.Host(0)), "has vanished")

		beginAnew(t, dir)
		time.Sleep(15 * time.Second)
		require.NotContains(t, archiveProblem(c.Host(0)), "has vanished")
		catalog, err := archive.New(archive.Dir(dir), archive.Options{}).Open(t.Context())
		require.NoError(t, err)
		require.True(t, catalog.Encrypted)

		for _, name := range []string{"latest", "manifests", "data"} {
			require.NoError(t, os.RemoveAll(filepath.Join(dir, name)))
		}
		require.ErrorContains(t, c.Host(0).Close(), "has vanished")
		c.Crash(0)
	})
}
