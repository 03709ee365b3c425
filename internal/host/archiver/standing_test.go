package archiver_test

import (
	"context"
	"fmt"
	"io/fs"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	basefs "github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/node"
)

// share is a storage whose writes take some time, and can fail.
type share struct {
	archive.Storage
	denied atomic.Bool
}

func (s *share) Put(ctx context.Context, name string, data []byte) error {
	if s.denied.Load() {
		return fs.ErrPermission
	}
	time.Sleep(50 * time.Millisecond)
	return s.Storage.Put(ctx, name, data)
}

// startService returns a cluster that restores itself, and has archived a write.
func startService(t *testing.T, nodes int, storage archive.Storage) *kvtest.Cluster {
	c := kvtest.NewWith(t, nodes, kvtest.Options{Configure: func(_ int, opts *kv.HostOptions) {
		opts.Archive = kv.ArchiveOptions{Storage: storage, RestoreIfEmpty: true}
	}})
	_, err := c.Store(0).Put(t.Context(), []byte("order"), nil)
	require.NoError(t, err)
	time.Sleep(12 * time.Second)
	return c
}

func TestARestoreByHandTakesTheArchiveOrSaysWhyNot(t *testing.T) {
	for name, test := range map[string]struct {
		crashed, backsUp, readOnly, rehearsal bool
		// problem is in the node's problems after a minute. Close then fails, except in a rehearsal.
		problem string
	}{
		"the owner has just crashed": {crashed: true},
		"the owner runs":             {problem: "may still run.*--take-over"},
		"the owner has backed up":    {backsUp: true, crashed: true, problem: "a backup since.*--take-over"},
		"the owner can't be asked":   {readOnly: true, problem: "permission denied"},
		"a rehearsal":                {crashed: true, rehearsal: true, problem: "rehearsal"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dir := archive.Dir(t.TempDir())
				backups := archive.New(dir, archive.Options{})
				owner := startService(t, 1, dir)
				id := owner.Host(0).Node().Cluster().ID
				storage := &share{Storage: dir}
				storage.denied.Store(test.readOnly)
				job := kvtest.NewWith(t, 1, kvtest.Options{Configure: func(_ int, opts *kv.HostOptions) {
					opts.Archive.Storage = storage
					_, err := kv.RestoreArchive(t.Context(), backups, kv.RestoreArchiveOptions{
						Dir: opts.Node.Dir, FS: opts.Node.FS, Node: opts.Node.ID, Rehearsal: test.rehearsal,
					})
					require.NoError(t, err)
					if test.backsUp {
						time.Sleep(time.Second)
						_, err = owner.Store(0).Put(t.Context(), []byte("later"), nil)
						require.NoError(t, err)
						time.Sleep(6 * time.Second)
					}
					if test.crashed {
						owner.Crash(0)
					}
				}})
				h := job.Host(0)
				time.Sleep(6 * time.Second)
				require.NotEmpty(t, archiveProblem(h), "the cluster has no backup yet")
				time.Sleep(time.Minute)
				if test.problem == "" {
					require.Empty(t, archiveProblem(h))
					id = h.Node().Cluster().ID
				}
				require.Regexp(t, test.problem, archiveProblem(h))
				err := h.Close()
				require.Equal(t, test.problem != "" && !test.rehearsal, err != nil, "Close returns %v", err)
				job.Crash(0)
				catalog, err := backups.Open(t.Context())
				require.NoError(t, err)
				require.Equal(t, id, catalog.Lineage[0])
			})
		})
	}
}

// unreadable is a disk on which the files of one directory can't be opened.
type unreadable struct {
	basefs.FS
	dir string
}

func (u unreadable) Open(name string) (basefs.File, error) {
	if strings.HasPrefix(name, u.dir) {
		return nil, syscall.EIO
	}
	return u.FS.Open(name)
}

func TestCloseFailsUntilEveryGroupOfARestoreByHandHasABackup(t *testing.T) {
	for _, run := range []time.Duration{0, 10 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			storage := archive.Dir(t.TempDir())
			owner := startService(t, 1, storage)
			tenant, err := owner.Host(0).CreateGroup(t.Context(), kv.NewGroup{Name: "acme", Replicas: 1})
			require.NoError(t, err)
			time.Sleep(12 * time.Second)
			owner.Stop(0)
			time.Sleep(time.Second)

			var starts int
			job := kvtest.NewWith(t, 1, kvtest.Options{Configure: func(_ int, opts *kv.HostOptions) {
				opts.Archive.Storage = storage
				starts++
				if starts == 1 {
					_, err := kv.RestoreArchive(t.Context(), archive.New(storage, archive.Options{}),
						kv.RestoreArchiveOptions{Dir: opts.Node.Dir, FS: opts.Node.FS, Node: opts.Node.ID})
					require.NoError(t, err)
				}
				if starts <= 2 {
					opts.Node.FS = unreadable{opts.Node.FS, datadir.Replica(opts.Node.Dir, node.GroupID(tenant.ID))}
				}
			}})
			for range 2 { // The second run must not take the first one's backup for a complete one.
				time.Sleep(run)
				require.ErrorContains(t, job.Host(0).Close(), `the latest writes of group "acme"`)
				job.Crash(0)
				job.Restart(0)
			}
			require.NoError(t, job.Host(0).Close())
		})
	}
}

// archiveProblem returns the causes of a host's problems with its archive.
func archiveProblem(h *kv.Host) (causes string) {
	for _, p := range h.Problems() {
		if p.Code == "archive" {
			causes += p.Cause
		}
	}
	return causes
}

func TestABackupByHandMayFollowAnAutomaticRestoreAtOnce(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		t.Run(fmt.Sprint(nodes), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				storage := &share{Storage: archive.Dir(t.TempDir())}
				backups := archive.New(storage, archive.Options{})
				c := startService(t, nodes, storage)
				for i := range nodes {
					c.Wipe(i)
				}
				for i := range nodes {
					c.Restart(i)
				}
				ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
				defer cancel()
				_, err := c.Store(0).Get(ctx, []byte("order"))
				require.NoError(t, err)
				result, err := c.Host(0).Backup(ctx, backups, archive.BackupOptions{Full: true})
				require.NoError(t, err)
				require.True(t, result.Groups[0].Full)
				verified, err := backups.Verify(ctx)
				require.NoError(t, err)
				require.Len(t, verified.Catalog.Series, 1, "the cluster continues the series")

				foreign := archive.New(archive.Dir(t.TempDir()), archive.Options{})
				_, err = kvtest.New(t, 1).Host(0).Backup(ctx, foreign, archive.BackupOptions{})
				require.NoError(t, err)
				_, err = c.Host(0).Backup(ctx, foreign, archive.BackupOptions{})
				require.ErrorIs(t, err, archive.ErrOtherCluster)
				require.NoError(t, ctx.Err())
			})
		})
	}
}

func TestStatusWarnsOfDeniedBackups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		storage := &share{Storage: archive.Dir(t.TempDir())}
		c := startService(t, 1, storage)
		storage.denied.Store(true)
		_, err := c.Store(0).Put(t.Context(), []byte("order"), nil)
		require.NoError(t, err)
		time.Sleep(6 * time.Second)
		nodes, err := c.Client().Status(t.Context())
		require.NoError(t, err)
		require.Regexp(t, "the archive is failing.*permission denied", nodes[0].Report.Warning)
	})
}
