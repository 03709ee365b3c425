//go:build unix

package fs_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
)

func TestResolveNamesTheSameFileFromALinkedDirectory(t *testing.T) {
	root := t.TempDir()
	require.NoError(t, os.MkdirAll(root+"/releases/1", 0o700))
	require.NoError(t, os.Mkdir(root+"/releases/data", 0o700))
	require.NoError(t, os.Symlink("releases/1", root+"/current"))
	t.Chdir(root + "/current")
	resolved := fs.Resolve(nil, "../data")
	t.Chdir(t.TempDir())
	require.DirExists(t, filepath.Clean(resolved))

	require.Empty(t, fs.Resolve(fs.OS, ""))
	require.Equal(t, "data", fs.Resolve(struct{ fs.FS }{fs.OS}, "data"))
}
