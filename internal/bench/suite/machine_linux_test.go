package suite

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFileSystemResolvesRelativePathsAndLinks(t *testing.T) {
	t.Chdir(t.TempDir())
	require.NoError(t, os.Symlink("/proc", "link"))
	require.Equal(t, "proc", fileSystem("link"))
}
