package archive

import (
	"cmp"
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
