package archives_test

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/harness/hosttest"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
)

func TestBackupsRestoreAcrossMoves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := &archived{t: t, host: hosttest.OpenHost(t, hosttest.WithShortLog(disk.New(1)))}
		a.archive = archive.New(archive.Dir(t.TempDir()), archive.Options{})
		store := a.host.Store("kv")
		for range 8 {
			a.write()
			a.backup()
			for range 12 {
				hosttest.FillLog(t, store)
			}
		}
		require.NotZero(t, hosttest.TimesMoved(t, store, "rounds"))
		want := hosttest.ReadAll(t, store, "rounds")
		check := func(opts kv.RestoreArchiveOptions, messages int) {
			d := disk.New(1)
			opts.Dir = "data"
			opts.FS = d
			_, err := kv.RestoreArchive(t.Context(), a.archive, opts)
			require.NoError(t, err)
			restored := hosttest.OpenHost(t, hosttest.WithShortLog(d)).Store("kv")
			require.Equal(t, want[:messages], hosttest.ReadAll(t, restored, "rounds"))
		}
		check(kv.RestoreArchiveOptions{}, len(want))
		check(kv.RestoreArchiveOptions{Time: a.moments[1].time}, 2)
		_, err := a.host.Backup(t.Context(), a.archive, archive.BackupOptions{Full: true})
		require.NoError(t, err)
		check(kv.RestoreArchiveOptions{}, len(want))
	})
}
