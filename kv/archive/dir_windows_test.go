package archive

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDirKeepsANetworkShare(t *testing.T) {
	for _, root := range []string{`\\nas\share\x`, `//nas/share/x/`} {
		file, err := Dir(root).(directory).path(t.Context(), "data/file")
		require.NoError(t, err)
		require.Equal(t, `\\nas\share\x\data\file`, file)
	}
}
