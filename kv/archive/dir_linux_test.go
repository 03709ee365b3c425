package archive

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
)

// noDirSync is checked as /proc is, which can't sync directories.
type noDirSync struct{ fs.FS }

func (noDirSync) CheckDirSync(string) error { return fs.RequireDirSync(fs.OS, "/proc") }

func TestOnlyANewArchiveNeedsDirectorySync(t *testing.T) {
	d := directory{noDirSync{fs.OS}, t.TempDir()}
	require.NoError(t, os.Mkdir(filepath.Join(d.root, "lost+found"), 0o700))
	for range 2 {
		require.ErrorContains(t, d.Put(t.Context(), dataDir+"/a", nil), "can't sync directories")
	}
	require.NoError(t, Dir(d.root).Put(t.Context(), dataDir+"/a", nil))
	require.NoError(t, d.Put(t.Context(), dataDir+"/b", nil))
	require.NoError(t, d.Put(t.Context(), "other/c", nil))
}
