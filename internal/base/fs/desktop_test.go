package fs_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
)

func TestListOmitsTheFilesOfFileManagers(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{".DS_Store", "._NODE", "NODE", "Thumbs.db", "desktop.ini"} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), nil, 0o600))
	}
	names, err := fs.OS.List(dir)
	require.NoError(t, err)
	require.Equal(t, []string{"NODE"}, names)
}
