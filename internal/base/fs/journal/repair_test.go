package journal_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
)

func TestARepairKeepsTheWritesOfADamagedRecord(t *testing.T) {
	for seed := range uint64(8) {
		d := disk.New(seed)
		require.NoError(t, d.MkdirAll("dir"))
		require.NoError(t, d.SyncDir("."))
		j := open(t, d, false)
		j.Gather(true)
		names := []string{"dir/a", "dir/b"}
		var files []fs.File
		for _, name := range names {
			f, err := j.Create(name)
			require.NoError(t, err)
			require.NoError(t, f.Zero(0, disk.SectorSize))
			require.NoError(t, f.Datasync())
			files = append(files, f)
		}
		require.NoError(t, j.SyncDir("dir"))
		for _, text := range []string{"old", "new"} {
			for _, f := range files {
				_, err := f.WriteAt([]byte(text), 0)
				require.NoError(t, err)
			}
			require.NoError(t, j.Sync(files))
		}
		require.NoError(t, d.Flip("dir/JOURNAL", 4096+30, 1))
		_, err := j.Check()
		require.Error(t, err)

		require.NoError(t, j.Repair())
		j = open(t, d.Crash(disk.Cut{}), true)
		for _, name := range names {
			text, err := fs.ReadFile(j, name)
			require.NoError(t, err)
			require.Equal(t, "new", string(text[:3]))
		}
	}
}
