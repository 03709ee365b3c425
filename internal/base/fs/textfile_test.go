package fs

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEveryWayOfSavingHasTheSameText(t *testing.T) {
	for _, saved := range []string{
		"a\nü\n", "a\nü", "a\r\nü\r\n", "a\rü\r", "\ufeffa\n\ufeffü", "  a \t\n\tü\u00a0\x1a",
		"\xff\xfea\x00\r\x00\n\x00\xfc\x00", "a\x00\n\x00\xfc\x00",
		"\xfe\xff\x00a\x00\n\x00\xfc", "\x00a\x00\n\x00\xfc",
	} {
		require.Equal(t, "a\nü\n", string(NormalizeText([]byte(saved))), "%q", saved)
	}
	require.Empty(t, NormalizeText(nil))
}

func TestALargeFileIsRefused(t *testing.T) {
	name := filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(name, nil, 0o600))
	require.NoError(t, os.Truncate(name, maxTextBytes+1))
	_, err := ReadText(name)
	require.ErrorContains(t, err, "at most 16 MiB")
}
