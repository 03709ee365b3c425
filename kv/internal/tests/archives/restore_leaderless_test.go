package archives_test

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/internal/serve/monitor"
	"github.com/ledgerkv/ledgerkv/internal/serve/service"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

// After a crash, the node's state is that of the backup's snapshot until a leader tells it what is committed.
func TestARestoredNodeWithoutAMajorityIdentifiesItsOperator(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, silent := t.Context(), slog.New(slog.DiscardHandler)
		var restore kv.ArchiveOptions
		c := kvtest.NewWith(t, 3, kvtest.Options{Configure: func(_ int, opts *kv.HostOptions) {
			opts.Archive = restore
		}})
		_, err := c.Store(0).ChangeAccess(ctx, 0,
			archivedRoot, access.SetToken(access.Token{Hash: access.HashToken("token"), User: "root"}))
		require.NoError(t, err)
		restore = kv.ArchiveOptions{Storage: archive.Dir(t.TempDir()), RestoreIfEmpty: true}
		_, err = c.Host(0).Backup(ctx, archive.New(restore.Storage, archive.Options{}), archive.BackupOptions{})
		require.NoError(t, err)
		for i := range c.Size() {
			c.Wipe(i)
		}
		for i := range c.Size() {
			c.Restart(i)
		}
		time.Sleep(time.Minute)
		for i := range c.Size() {
			c.Crash(i)
		}
		c.Restart(0)
		time.Sleep(5 * time.Second)
		users := service.Group{Name: "kv", Replica: bridge.Group(c.Store(0).Group()), Store: c.Store(0)}
		term, err := users.Replica.Ledger().TermAt(users.Replica.Applied())
		require.NoError(t, err)
		require.Less(t, term, c.Host(0).Node().Timeline())

		m := monitor.New(monitor.Options{ID: "n1", Logger: silent})
		defer m.Close()
		s := service.New(service.Options{
			Users: "kv", Monitor: m, Logger: silent,
			Node:   func() *instance.Node { return bridge.Node(c.Host(0).Node()) },
			Lookup: func(string) service.Group { return users },
		})
		name, err := s.Identify(rpc.Credentials{}.WithToken("token"))
		require.NoError(t, err)
		require.Equal(t, "root", name)
		_, err = s.Identify(rpc.Credentials{})
		require.Error(t, err)
	})
}
