package output_test

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/internal/base/fs/fstest"
)

func TestReplaceFileNeedNotReadTheDirectory(t *testing.T) {
	name := fstest.UnreadableDir(t) + "/backup"
	require.NoError(t, output.ReplaceFile(name, func(*os.File) error { return nil }))
	require.FileExists(t, name)
}
