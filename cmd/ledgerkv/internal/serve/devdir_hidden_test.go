package serve

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDevAcceptsAFolderWithOnlyHiddenFiles(t *testing.T) {
	l := Layout{Dir: t.TempDir(), Nodes: 1, BasePort: 7400, Engine: "btree"}
	for _, name := range []string{".DS_Store", ".gitkeep", "Thumbs.db"} {
		require.NoError(t, os.WriteFile(filepath.Join(l.Dir, name), nil, 0o600))
	}
	_, err := l.Create()
	require.NoError(t, err)
}
