//go:build unix

package server_test

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/server"
)

func init() { makePipe = func(name string) error { return syscall.Mkfifo(name, 0o600) } }

// On a Kubernetes volume the directory belongs to root, and the node writes to it through its group.
func TestARecoveryRequestBelongsToTheUserOfTheNode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dir, nodeUser := t.TempDir(), os.Getuid()
		lock, err := fs.OS.Lock(filepath.Join(dir, "LOCK"))
		require.NoError(t, err)
		defer lock.Close()
		if nodeUser == 0 { // only root can give a file to another user
			nodeUser = 65532
			require.NoError(t, os.Chown(filepath.Join(dir, "LOCK"), nodeUser, -1))
		}
		done := make(chan error, 1)
		go func() { done <- server.Recover(t.Context(), dir, "alice", access.HashToken("new")) }()
		synctest.Wait()

		request := filepath.Join(dir, "RECOVER")
		info, err := os.Stat(request)
		require.NoError(t, err)
		require.EqualValues(t, nodeUser, info.Sys().(*syscall.Stat_t).Uid)
		require.NoError(t, os.Remove(request))
		require.NoError(t, <-done)
	})
}
