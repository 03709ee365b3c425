package pebble

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"
)

func TestSettingAsideToleratesAFileSystemWithoutDirectorySync(t *testing.T) {
	require.NoError(t, syncParent(vfs.Default, "/proc/engines"))
}
