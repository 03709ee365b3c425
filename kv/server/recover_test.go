package server_test

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/server"
)

// makePipe creates a named pipe. It is nil on systems that have none.
var makePipe func(name string) error

// TestWhoMayWriteToTheDirectoryBecomesAdministrator: other files in the directory grant no rights.
func TestWhoMayWriteToTheDirectoryBecomesAdministrator(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		leads, follows := c.leader("kv")
		call[rpc.ChangeAccessResult](c, leads, "kv", rpc.VerbChangeAccess,
			toAccess(access.SetUser(access.User{Name: "root", Roles: []string{access.AdminRole}}), tokenOf("root"),
				access.SetUser(access.User{Name: "alice"})))
		dir := noted(t, "yes\n")
		require.ErrorIs(t, server.Recover(t.Context(), dir, "alice", access.HashToken("new")), server.ErrNoNode)
		require.ErrorIs(t, server.Recover(t.Context(), filepath.Join(dir, "missing"), "alice", access.HashToken("new")),
			server.ErrNoNode)
		// Root may open any file, so an invalid name stands in for a denied permission.
		err := server.Recover(t.Context(), dir+"\x00", "alice", access.HashToken("new"))
		require.ErrorContains(t, err, "as root or as the system user")
		require.NotErrorIs(t, err, server.ErrNoNode, "a node may be running there")
		lock, err := fs.OS.Lock(filepath.Join(dir, "LOCK")) // as a node does
		require.NoError(t, err)
		defer lock.Close()
		c.again(follows, func(o *server.Options) { o.Dir = dir })

		request := filepath.Join(dir, "RECOVER")
		obstacles := map[string]func() error{
			"text":              func() error { return os.WriteFile(request, []byte("notes on how to recover"), 0o600) },
			"another program's": func() error { return os.WriteFile(request, []byte(`{"user": "alice", "from": "backup"}`), 0o600) },
			"a short hash":      func() error { return os.WriteFile(request, []byte(`{"user": "alice", "token_sha256": "00"}`), 0o600) },
			"a long file":       func() error { return os.WriteFile(request, []byte(strings.Repeat(" ", 5000)), 0o600) },
			"a directory":       func() error { return os.Mkdir(request, 0o700) },
		}
		if makePipe != nil {
			obstacles["a pipe"] = func() error { return makePipe(request) }
		}
		for name, put := range obstacles {
			require.NoError(t, put(), name)
			require.ErrorContains(t, server.Recover(t.Context(), dir, "alice", access.HashToken("new")),
				"RECOVER exists, but is not a recovery request; move it elsewhere", name)
			require.NoError(t, os.Remove(request), "it was left as it is: %s", name)
		}
		require.ErrorContains(t, server.Recover(t.Context(), dir, strings.Repeat("x", 1000), access.HashToken("new")),
			"at most 128 bytes")

		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		require.NoError(t, server.Recover(ctx, dir, "alice", access.HashToken("new")))
		state := call[rpc.AccessResult](c, c.as(leads, "new"), "kv", rpc.VerbAccess, &rpc.AccessArgs{})
		require.Equal(t, uint64(2), state.Version, "nothing else was changed")
		call[rpc.NodeStatus](c, c.as(leads, "root"), "", rpc.VerbStatus, &rpc.Empty{})
		require.NoFileExists(t, request)

		for _, other := range c.nodes {
			if other != follows {
				other.close(t)
			}
		}
		ctx, cancel = context.WithTimeout(t.Context(), 1500*time.Millisecond)
		defer cancel()
		require.ErrorIs(t, server.Recover(ctx, dir, "bob", access.HashToken("newer")), context.DeadlineExceeded,
			"there is no majority")
		require.NoFileExists(t, request, "the request is withdrawn")
	})
}

func TestConcurrentRecoveriesOpenANodeThatRequiresAuthentication(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		c.leader("kv")
		dir := t.TempDir()
		lock, err := fs.OS.Lock(filepath.Join(dir, "LOCK"))
		require.NoError(t, err)
		defer lock.Close()
		n, _ := c.again(c.nodes[0], func(o *server.Options) {
			o.Dir = dir
			o.RequireAuth = true
		})
		require.Contains(t, refused(c, n, "kv", rpc.VerbAccess, &rpc.AccessArgs{}).Message, "user recover")
		users := []string{"alice", "bob", "carol"}
		done := make(chan error, len(users))
		for _, user := range users {
			go func() { done <- server.Recover(t.Context(), dir, user, access.HashToken(user)) }()
		}
		for range users {
			require.NoError(t, <-done)
		}
		for _, user := range users {
			call[rpc.AccessResult](c, c.as(n, user), "kv", rpc.VerbAccess, &rpc.AccessArgs{})
		}
	})
}
