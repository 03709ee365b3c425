package archive

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDirOnAMissingVolumeIsNotEmpty(t *testing.T) {
	dir := Dir(`\\?\Volume{00000000-0000-0000-0000-000000000000}\archive`)
	_, getErr := dir.Get(t.Context(), "data/file")
	_, listErr := dir.List(t.Context(), "data")
	for _, err := range []error{getErr, listErr} {
		require.ErrorContains(t, err, "can't be reached")
		require.NotErrorIs(t, err, os.ErrNotExist)
	}
}

func TestAShareThatHasJustReturnedIsNotEmpty(t *testing.T) {
	outage := &os.PathError{Op: "open", Path: "file", Err: badNetPath}
	require.ErrorIs(t, outage, os.ErrNotExist)
	dir := Dir(t.TempDir()).(directory)
	err := dir.checkReachable(dir.root, outage)
	require.ErrorContains(t, err, "can't be reached")
	require.NotErrorIs(t, err, os.ErrNotExist)
}

func TestDirKeepsANetworkShare(t *testing.T) {
	for _, root := range []string{`\\nas\share\x`, `//nas/share/x/`} {
		file, err := Dir(root).(directory).path(t.Context(), "data/file")
		require.NoError(t, err)
		require.Equal(t, `\\nas\share\x\data\file`, file)
	}
}
