package archive

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
)

// cachedLookup hides a file or directory until its parent is listed, as NFS does.
type cachedLookup struct {
	fs.FS
	hidden string
}

func (c cachedLookup) List(dir string) ([]string, error) {
	if dir == filepath.Dir(c.hidden) {
		_ = os.Rename(c.hidden+".hidden", c.hidden)
	}
	return c.FS.List(dir)
}

func TestDirFindsANameThatNFSHasCachedAsMissing(t *testing.T) {
	root := filepath.Join(t.TempDir(), "archive")
	require.NoError(t, Dir(root).Put(t.Context(), "members/question", nil))
	hiding := func(name string) Storage {
		hidden := filepath.Join(root, name)
		require.NoError(t, os.Rename(hidden, hidden+".hidden"))
		return directory{cachedLookup{fs.OS, hidden}, root}
	}
	for _, name := range []string{".", "members", "members/question"} {
		_, err := hiding(name).Get(t.Context(), "members/question")
		require.NoError(t, err)
	}
	for _, name := range []string{".", "members"} {
		names, err := hiding(name).List(t.Context(), "members")
		require.NoError(t, err)
		require.Equal(t, []string{"members/question"}, names)
	}
}

func TestDirRemovesEmptyDirectoriesAndOldTemporaryFiles(t *testing.T) {
	root := t.TempDir()
	d := Dir(root)
	for _, name := range []string{"data/day/file", "latest.CRASHED2.tmp", "latest.WRITING2.tmp"} {
		require.NoError(t, d.Put(t.Context(), name, nil))
	}
	old := time.Now().Add(-3 * maxRun)
	require.NoError(t, os.Chtimes(filepath.Join(root, "latest.CRASHED2.tmp"), old, old))
	require.NoError(t, d.Put(t.Context(), latestFile, nil))
	require.NoError(t, d.Delete(t.Context(), "data/day/file"))
	names, err := fs.OS.List(root)
	require.NoError(t, err)
	require.Equal(t, []string{"data", "latest", "latest.WRITING2.tmp"}, names)
	require.NoDirExists(t, filepath.Join(root, "data", "day"))
}
