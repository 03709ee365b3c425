package fs_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/base/fs/fstest"
)

func TestMkdirAllNeedNotReadTheParent(t *testing.T) {
	parent := fstest.UnreadableDir(t)
	for _, name := range []string{"/data", "/data", "/two/levels"} {
		require.NoError(t, fs.OS.MkdirAll(parent+name))
		require.DirExists(t, parent+name)
	}
}
