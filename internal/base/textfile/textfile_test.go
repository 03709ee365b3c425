package textfile

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEveryWayOfSavingHasTheSameText(t *testing.T) {
	for _, saved := range []string{
		"a\nü\n", "a\nü", "a\r\nü\r\n", "a\rü\r", "\ufeffa\n\ufeffü", "  a \t\n\tü\u00a0\x1a",
		"\xff\xfea\x00\r\x00\n\x00\xfc\x00", "\xfe\xff\x00a\x00\n\x00\xfc",
	} {
		got, err := Normalize([]byte(saved))
		require.NoError(t, err)
		require.Equal(t, "a\nü\n", string(got), "%q", saved)
	}
}

func TestAFileThatIsNotUTF8IsRefusedWithItsLine(t *testing.T) {
	name := filepath.Join(t.TempDir(), "file")
	for saved, line := range map[string]string{
		"a\r\n\xfc": "2", "\ufeffa\r\r# \xfc\n": "3", "a\x00\n\x00": "1", "\x00a\x00\n": "1", "a\nb\x00": "2",
		"\xff\xfe\x00\x00a\x00\x00\x00": "1",
	} {
		require.NoError(t, os.WriteFile(name, []byte(saved), 0o600))
		_, err := Read(name)
		require.ErrorContains(t, err, name+": line "+line+": the text is not UTF-8", "%q", saved)
	}
}

func TestALargeFileIsRefused(t *testing.T) {
	name := filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(name, nil, 0o600))
	require.NoError(t, os.Truncate(name, maxFileBytes+1))
	_, err := Read(name)
	require.ErrorContains(t, err, "at most 16 MiB")
}
