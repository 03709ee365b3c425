package archive

import (
	"cmp"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// serviceUser is another user if the tests run as root, who alone can give files away.
var serviceUser = cmp.Or(os.Geteuid(), 60741)

func serviceDir(t *testing.T) string {
	dir := t.TempDir()
	require.NoError(t, os.Chown(dir, serviceUser, -1))
	return dir
}

func TestDirGivesNewFilesToTheArchivesUser(t *testing.T) {
	volume := t.TempDir()
	require.NoError(t, os.Rename(serviceDir(t), filepath.Join(volume, manifestDir)))
	linked := serviceDir(t)
	require.NoError(t, os.Symlink(serviceDir(t), filepath.Join(linked, dataDir)))
	for _, root := range []string{serviceDir(t), serviceDir(t) + "/not/yet/", volume, linked} {
		require.NoError(t, Dir(root).Put(t.Context(), "data/day/file", nil))
		require.NoError(t, Dir(root).Put(t.Context(), latestFile, nil))
		for _, name := range []string{"data", "data/day", "data/day/file", latestFile} {
			info, err := os.Stat(filepath.Join(root, name))
			require.NoError(t, err)
			uid, _ := userOf(info)
			require.Equal(t, serviceUser, uid, "%s in %s", name, root)
		}
		require.NoError(t, Dir(root).Delete(t.Context(), "data/day/file"))
		require.NoError(t, Dir(root).Delete(t.Context(), "data/day/file"))
		require.NoDirExists(t, filepath.Join(root, "data/day"))
	}
}

func TestDirFollowsNoLinkOutOfTheUsersFiles(t *testing.T) {
	tree := &userTree{top: t.TempDir(), uid: os.Geteuid() + 1}
	outside := t.TempDir()
	link := filepath.Join(tree.top, dataDir)
	require.NoError(t, os.Symlink(outside, link))
	require.NoError(t, os.Lchown(link, serviceUser, -1))
	require.ErrorContains(t, tree.write(t.Context(), link+"/day/file", nil), "links to a directory")
	require.NoDirExists(t, outside+"/day")
}

func TestDirNamesTheCauseOfADenial(t *testing.T) {
	foreign, advice := "/", "same numeric user ID"
	if os.Geteuid() == rootUser {
		foreign, advice = serviceDir(t), "root_squash"
	}
	denied := func(string) (any, error) { return nil, os.ErrPermission }
	_, err := abandonable(t.Context(), directory{root: foreign}, latestFile, denied)
	require.ErrorIs(t, err, os.ErrPermission)
	require.ErrorContains(t, err, advice)

	bare := filepath.Join(t.TempDir(), "share")
	require.NoError(t, os.Mkdir(bare, 0))
	_, err = abandonable(t.Context(), directory{root: bare + "/orders"}, latestFile, denied)
	require.ErrorContains(t, err, "mount the share")
}
