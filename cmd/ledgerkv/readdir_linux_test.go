package main

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/kv"
)

func TestDirNeedsOnlyReadPermission(t *testing.T) {
	t.Parallel()
	dir, _ := storeOnDisk(t, kv.BTree, 0)
	permit := func(file, directory os.FileMode) {
		require.NoError(t, filepath.WalkDir(dir, func(name string, d os.DirEntry, err error) error {
			if err == nil && d.IsDir() {
				return os.Chmod(name, directory)
			}
			return errors.Join(err, os.Chmod(name, file))
		}))
	}
	require.NoError(t, os.Chmod(filepath.Dir(dir), 0o755))
	t.Cleanup(func() { permit(0o600, 0o700) })
	permit(0o444, 0o555)
	t.Run("read only", func(t *testing.T) {
		withoutPrivilege(t)
		require.ErrorIs(t, os.WriteFile(filepath.Join(dir, "new"), nil, 0o600), os.ErrPermission)
		require.Equal(t, "150\n", runOnDirectory(t, dir, "range", "key-", "--count-only").out)
	})

	segments, err := filepath.Glob(filepath.Join(dir, "groups/*1/ledger-*/*1.seg"))
	require.NoError(t, err)
	require.NotEmpty(t, segments)
	require.NoError(t, os.Chmod(segments[0], 0))
	t.Run("unreadable", func(t *testing.T) {
		withoutPrivilege(t)
		r := run("range", "key-", "--dir", dir)
		require.Equal(t, cli.ExitFailed, r.status)
		require.Empty(t, r.out, "a part of the store must not pass for all of it")
		require.Contains(t, r.err, "a user who may read the files")
	})
}
