package service

import (
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/internal/serve/monitor"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/archive"
)

// The original store stands in for a restored replica that has applied only the backup's entries.
func TestARestoredNodeIdentifiesNobodyByTheBackupsUsers(t *testing.T) {
	t.Parallel()
	ctx, silent := t.Context(), slog.New(slog.DiscardHandler)
	open := func(dir string) *kv.Store {
		store, err := kv.Open(kv.Options{Dir: dir, Logger: silent})
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, store.Close()) })
		return store
	}
	original, withoutUsers, dir := open(t.TempDir()), open(t.TempDir()), t.TempDir()
	_, err := original.ChangeAccess(ctx, 0, access.SetUser(access.User{Name: "root", Roles: []string{access.AdminRole}}),
		access.SetToken(access.Token{Hash: access.HashToken("token"), User: "root"}))
	require.NoError(t, err)
	backups := archive.New(archive.Dir(t.TempDir()), archive.Options{})
	_, err = original.Host().Backup(ctx, backups, archive.BackupOptions{})
	require.NoError(t, err)
	_, err = kv.RestoreArchive(ctx, backups, kv.RestoreArchiveOptions{Dir: dir})
	require.NoError(t, err)
	restored := open(dir)
	_, err = restored.Put(ctx, []byte("k"), nil)
	require.NoError(t, err)

	serving := func(users *kv.Store) *Service {
		m := monitor.New(monitor.Options{ID: "n1", Logger: silent})
		t.Cleanup(func() { m.Close() })
		return New(Options{
			Users: "kv", Node: func() *instance.Node { return bridge.Node(restored.Host().Node()) },
			Monitor: m, Logger: silent,
			Lookup: func(name string) Group { return Group{Name: name, Replica: bridge.Group(users.Group()), Store: users} },
		})
	}
	who := rpc.Credentials{}.WithToken("token")
	_, err = serving(original).Identify(who)
	require.ErrorContains(t, err, "yet to load")
	require.True(t, serving(withoutUsers).HadUsers())
	name, err := serving(restored).Identify(who)
	require.NoError(t, err)
	require.Equal(t, "root", name)
}

func TestTheLogShowsWhetherARestoreHasReplacedTheUsers(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	open := func(dir string) *kv.Store {
		store, err := kv.Open(kv.Options{Dir: dir, Logger: slog.New(slog.DiscardHandler)})
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, store.Close()) })
		return store
	}
	original, backups := open(t.TempDir()), archive.New(archive.Dir(t.TempDir()), archive.Options{})
	_, err := original.Host().Backup(ctx, backups, archive.BackupOptions{})
	require.NoError(t, err)
	var points []kv.Revision
	for _, name := range []string{"root", "second"} {
		user := access.User{Name: name, Roles: []string{access.AdminRole}}
		_, err := original.ChangeAccess(ctx, 0, access.SetUser(user))
		require.NoError(t, err)
		revision, err := original.Put(ctx, []byte("k"), nil)
		require.NoError(t, err)
		_, err = original.Put(ctx, []byte("k"), nil) // A restore of the revision ends before this write.
		require.NoError(t, err)
		points = append(points, revision)
	}
	_, err = original.Host().Backup(ctx, backups, archive.BackupOptions{})
	require.NoError(t, err)
	for revision, kept := range map[kv.Revision]bool{0: true, points[0]: false, points[1]: true} {
		dir := t.TempDir()
		_, err := kv.RestoreArchive(ctx, backups, kv.RestoreArchiveOptions{Dir: dir, Revision: revision})
		require.NoError(t, err)
		restored := open(dir)
		_, err = restored.Put(ctx, []byte("k"), nil)
		require.NoError(t, err)
		timeline := restored.Host().Node().Timeline()
		require.Equal(t, kept, restoreKeptUsers(restored.Group().Ledger(), timeline), "revision %d", revision)
		require.False(t, restoreKeptUsers(original.Group().Ledger(), timeline), "a log without the restore's entries")
	}
}
