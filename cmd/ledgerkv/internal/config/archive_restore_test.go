package config

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRestoreIfEmptyNeedsAReadableKeyForAnEncryptedArchive(t *testing.T) {
	const recipient = "age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p"
	dir := t.TempDir()
	a := Archive{To: dir, RestoreIfEmpty: true}
	opts, err := a.Load(dir)
	require.NoError(t, err)
	require.True(t, opts.RestoreIfEmpty)

	a.Recipients = []string{recipient}
	require.NoError(t, os.WriteFile(filepath.Join(dir, "public"), []byte(recipient), 0o600))
	for file, want := range map[string]string{
		"": "needs the private key", "public": "not an identity file", "AGE-SECRET-KEY-1X": "found a private key",
	} {
		a.IdentityFile = file
		_, err = a.Load(dir)
		require.ErrorContains(t, err, want)
	}
}

func TestWithoutRestoreIfEmptyAnUnreadableKeyFailsOnlyARestore(t *testing.T) {
	dir := t.TempDir()
	opts, err := Archive{To: dir, IdentityFile: "missing"}.Load(dir)
	require.NoError(t, err)
	require.NotNil(t, opts.Decrypt)
	_, err = opts.Decrypt(nil)
	require.ErrorContains(t, err, "archive.identity_file")
}
