package archives_test

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/undo"
)

// threeSnapshots archives three rounds, each with a snapshot, and returns the files with an extension.
func (a *archived) threeSnapshots(extension string) []string {
	for range 3 {
		a.write()
		_, err := a.host.Backup(a.t.Context(), a.archive, archive.BackupOptions{SnapshotEvery: time.Millisecond})
		require.NoError(a.t, err)
	}
	files, err := filepath.Glob(filepath.Join(a.dir, "data", "*", "*."+extension))
	require.NoError(a.t, err)
	return files
}

func (a *archived) restoreError(opts kv.RestoreArchiveOptions) error {
	opts.Dir = "data"
	opts.FS = disk.New(1)
	_, err := kv.RestoreArchive(a.t.Context(), a.archive, opts)
	return err
}

func TestRestoreAndUndoFallBackToAnOlderSnapshot(t *testing.T) {
	t.Parallel()
	for _, extension := range []string{"snapshot", "index"} {
		synctest.Test(t, func(t *testing.T) {
			a := newArchived(t)
			files := a.threeSnapshots(extension)
			require.NoError(t, os.Truncate(files[len(files)-1], 1))
			require.NoError(t, os.Remove(files[len(files)-2]))
			for _, opts := range []kv.RestoreArchiveOptions{{}, {Revision: a.moments[2].revision}} {
				h, restored := a.restore(opts)
				a.requireRound(h, 2)
				require.NotEmpty(t, restored.Damaged)
			}
			store := a.host.Store("kv")
			a.write()
			require.NoError(t, store.Compact(t.Context(), a.moments[3].revision))
			past := undo.Options{All: true, Revision: a.moments[2].revision, Archive: a.archive, Overwrite: true}
			_, err := undo.Prefix(t.Context(), store, past)
			require.NoError(t, err)
			item, err := store.Get(t.Context(), []byte("round"))
			require.NoError(t, err)
			require.Equal(t, "2", string(item.Value))
		})
	}
}

func TestADamagedLogLeavesAnEarlierTimeAndTheOtherGroups(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := newArchived(t)
		files := a.threeSnapshots("log")
		require.NoError(t, os.Remove(files[len(files)-1]))
		err := a.restoreError(kv.RestoreArchiveOptions{})
		require.ErrorContains(t, err, `group "events"`)
		require.ErrorContains(t, err, "last restorable time")
		named, err := time.Parse(time.RFC3339Nano, regexp.MustCompile(`time is (\S+)`).FindStringSubmatch(err.Error())[1])
		require.NoError(t, err)
		h, _ := a.restore(kv.RestoreArchiveOptions{Time: named})
		a.requireRound(h, 1)

		h, _ = a.restore(kv.RestoreArchiveOptions{Groups: []string{"kv"}})
		item, err := h.Store("kv").Get(t.Context(), []byte("round"))
		require.NoError(t, err)
		require.Equal(t, "2", string(item.Value))
		for _, users := range []string{"", "kv"} {
			err := a.restoreError(kv.RestoreArchiveOptions{Groups: []string{"events"}, UsersStore: users})
			require.ErrorContains(t, err, "the users")
		}
		require.ErrorContains(t, a.restoreError(kv.RestoreArchiveOptions{Groups: []string{"kv", "x"}}), `no group "x"`)
	})
}
