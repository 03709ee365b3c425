package archive_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/archive/archivetest"
)

func TestDir(t *testing.T) {
	archivetest.TestStorage(t, archive.Dir(filepath.Join(t.TempDir(), "new", "archive")), 10)
}

func TestDirBehindAFileIsNotEmpty(t *testing.T) {
	file := filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(file, nil, 0o600))
	for _, root := range []string{file, filepath.Join(file, "below", "archive")} {
		dir := archive.Dir(root)
		_, getErr := dir.Get(t.Context(), "data/file")
		_, listErr := dir.List(t.Context(), "data")
		_, sizesErr := dir.(archive.Sizer).Sizes(t.Context(), "data")
		for _, err := range []error{getErr, listErr, sizesErr, dir.Delete(t.Context(), "data/file")} {
			require.ErrorContains(t, err, "not a directory")
			require.NotErrorIs(t, err, os.ErrNotExist)
		}
	}
}

func TestDirStaysInItsDirectory(t *testing.T) {
	parent := t.TempDir()
	outside := filepath.Join(parent, "outside")
	require.NoError(t, os.WriteFile(outside, nil, 0o600))
	dir := archive.Dir(filepath.Join(parent, "archive"))
	require.ErrorContains(t, dir.Delete(t.Context(), "../outside"), "not a valid file name")
	_, err := dir.Get(t.Context(), outside)
	require.ErrorContains(t, err, "not a valid file name")
	require.FileExists(t, outside)
}
