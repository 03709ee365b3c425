package archives_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/harness/hosttest"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/node"
)

func TestALeftOutPlacedGroupCanBeRestoredAfterAPrune(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a, ctx := newArchived(t), t.Context()
		_, err := a.host.CreateGroup(ctx, kv.NewGroup{Name: "acme"})
		require.NoError(t, err)
		hosttest.Put(t, a.host.Store("acme"), "order")
		a.backup()

		time.Sleep(time.Second)
		d := disk.New(1)
		_, err = kv.RestoreArchive(ctx, a.archive,
			kv.RestoreArchiveOptions{Dir: "data", FS: d, Groups: []string{"kv", "events"}})
		require.NoError(t, err)
		opts := hosttest.InMemory(d)
		opts.Archive = kv.ArchiveOptions{Storage: archive.Dir(a.dir)}
		a.host = hosttest.OpenHost(t, opts)
		a.takeOver()
		time.Sleep(time.Minute)
		a.backup()
		_, err = a.archive.Prune(ctx, time.Second)
		require.NoError(t, err)

		_, err = a.host.RestoreGroup(ctx, kv.GroupRestore{Name: "acme"})
		require.NoError(t, err)
		_, err = a.host.Store("acme").Get(ctx, []byte("order"))
		require.NoError(t, err)
	})
}

func TestALeftOutStoreThatIsDeclaredBeginsAboveItsOldRevisions(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		open := func(d *disk.Disk) *kv.Host {
			opts := hosttest.InMemory(d)
			opts.Groups = append(opts.Groups, kv.StoreGroup(3, "locks"))
			return hosttest.OpenHost(t, opts)
		}
		old := open(disk.New(1))
		hosttest.Put(t, old.Store("locks"), "lock")
		token := hosttest.Put(t, old.Store("locks"), "lock")
		backups := archive.New(archive.Dir(t.TempDir()), archive.Options{})
		_, err := old.Backup(t.Context(), backups, archive.BackupOptions{})
		require.NoError(t, err)

		time.Sleep(time.Second)
		d := disk.New(1)
		opts := kv.RestoreArchiveOptions{
			Dir: "data", FS: d, Groups: []string{"kv"}, UsersStore: "kv", MinRevision: 1 << 52,
			DeclaredStores: []node.HeldGroup{{ID: 3, Name: "locks"}},
		}
		require.ErrorContains(t, opts.Validate(), `store "locks" needs Machine and SegmentSize`)
		opts.DeclaredStores = []node.HeldGroup{{ID: 3, Name: "locks", Machine: true, SegmentSize: 16 << 20}}
		_, err = kv.RestoreArchive(t.Context(), backups, opts)
		require.NoError(t, err)
		h := open(d)
		_, err = h.Store("locks").Get(t.Context(), []byte("lock"))
		require.ErrorIs(t, err, kv.ErrNotFound)
		require.Greater(t, hosttest.Put(t, h.Store("locks"), "lock"), max(token, opts.MinRevision))
		_, err = h.Backup(t.Context(), backups, archive.BackupOptions{TakeOver: true})
		require.NoError(t, err)
		_, err = backups.Verify(t.Context())
		require.NoError(t, err)
	})
}
