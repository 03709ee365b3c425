package main

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/backup"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
)

// withoutPrivilege makes files refuse what their permissions refuse, also to root: this goroutine's
// thread takes a user for files that owns nothing.
func withoutPrivilege(t *testing.T) {
	if os.Getuid() != 0 {
		return
	}
	const nobody = 65534
	runtime.LockOSThread() // and never given back, so that the thread ends with the test
	require.NoError(t, syscall.Setfsuid(nobody))
	t.Cleanup(func() { require.NoError(t, syscall.Setfsuid(0)) })
}

// TestReadOnlyDirectory: read permission is enough to verify a directory, and unreadable files are
// not reported as damaged.
func TestReadOnlyDirectory(t *testing.T) {
	t.Parallel()
	dir, one, _ := heldNode(t, 1)
	permit := func(file, directory os.FileMode) {
		require.NoError(t, filepath.WalkDir(dir, func(name string, d os.DirEntry, err error) error {
			if err == nil && d.IsDir() {
				return os.Chmod(name, directory)
			}
			return errors.Join(err, os.Chmod(name, file))
		}))
	}
	require.NoError(t, os.Chmod(filepath.Dir(dir), 0o755))
	refusing := filepath.Join(one, "ledger-00000001", "0000000000000000.seg")
	t.Cleanup(func() { permit(0o600, 0o700) })

	permit(0o444, 0o555)
	t.Run("read only", func(t *testing.T) {
		withoutPrivilege(t)
		require.ErrorIs(t, os.WriteFile(refusing, nil, 0), os.ErrPermission)
		text, v := verifyDir(t, dir)
		require.NotContains(t, text, "DAMAGED")
		require.Empty(t, v.Advice)
		require.Zero(t, run("ledger", "digest", dir).status)
	})

	require.NoError(t, os.Chmod(refusing, 0))
	t.Run("unreadable", func(t *testing.T) {
		withoutPrivilege(t)
		for _, verb := range []string{"verify", "dump", "digest"} {
			r := run("ledger", verb, dir)
			require.Equal(t, cli.ExitFailed, r.status)
			require.Contains(t, r.out+r.err, "could not be read")
			require.NotContains(t, r.out+r.err, "amaged")
			require.NotContains(t, r.out, backup.Advice)
		}
	})
}
