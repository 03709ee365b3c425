package kv_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
)

func TestALeftOutPlacedGroupCanBeRestoredAfterAPrune(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a, ctx := newArchived(t), t.Context()
		_, err := a.host.CreateGroup(ctx, kv.NewGroup{Name: "acme"})
		require.NoError(t, err)
		putRevision(t, a.host.Store("acme"), "order")
		a.backup()

		time.Sleep(time.Second)
		d := disk.New(1)
		_, err = kv.RestoreArchive(ctx, a.archive,
			kv.RestoreArchiveOptions{Dir: "data", FS: d, Groups: []string{"kv", "events"}})
		require.NoError(t, err)
		opts := inMemory(d)
		opts.Archive = kv.ArchiveOptions{Storage: archive.Dir(a.dir)}
		a.host = openArchivedHost(t, opts)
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
