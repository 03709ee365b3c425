package archive

import (
	"cmp"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
)

// noDirSync is checked as /proc is, which can't sync directories.
type noDirSync struct{ fs.FS }

func (noDirSync) MissingDirSync(string) error {
	return cmp.Or(fs.OS.SyncDir("/proc"), fs.MissingDirSync(fs.OS, "/proc"))
}

func TestANewArchiveWithoutDirectorySyncWorksAndWarns(t *testing.T) {
	d := directory{noDirSync{fs.OS}, t.TempDir()}
	require.NoError(t, d.Put(t.Context(), dataDir+"/a", nil))
	require.ErrorContains(t, d.CheckLocation(""), "can't sync directories")
}

func TestALocationThatProtectsNothingIsReported(t *testing.T) {
	data := t.TempDir()
	require.ErrorContains(t, directory{fs.OS, data + "/backups"}.CheckLocation(data), "inside the data directory")
	require.ErrorContains(t, directory{fs.OS, "s3://backups"}.CheckLocation(data), "use remote.Open")
	require.NoError(t, directory{fs.OS, data + "-backups"}.CheckLocation(data))
}

func TestDirBehindADanglingLinkIsNotEmpty(t *testing.T) {
	for _, below := range []string{"", "/", "/orders/archive"} {
		link := t.TempDir() + "/backups"
		target := t.TempDir() + "/unmounted"
		require.NoError(t, os.Symlink(target, link))
		dir := Dir(link + below)
		_, getErr := dir.Get(t.Context(), "data/file")
		_, listErr := dir.List(t.Context(), "data")
		_, rootErr := dir.List(t.Context(), ".")
		for _, err := range []error{getErr, listErr, rootErr, dir.Delete(t.Context(), "data/file")} {
			require.ErrorContains(t, err, "is a link to "+target)
			require.NotErrorIs(t, err, os.ErrNotExist)
		}

		require.NoError(t, os.Mkdir(target, 0o700))
		names, err := dir.List(t.Context(), "data")
		require.NoError(t, err)
		require.Empty(t, names)
	}
}

func TestFilesBehindADanglingLinkWithinTheArchiveAreLost(t *testing.T) {
	root := t.TempDir()
	require.NoError(t, os.Symlink("gone", root+"/day"))
	_, err := Dir(root).Get(t.Context(), "day/file")
	require.ErrorIs(t, err, os.ErrNotExist)
	names, err := Dir(root).List(t.Context(), "day")
	require.NoError(t, err)
	require.Empty(t, names)
}
