package server_test

import (
	"net/http"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/kv/server"
	"github.com/ledgerkv/ledgerkv/node"
)

// TestAServerBeforeItsNode: the pages answer and clients are sent elsewhere; a group is served once
// it is open, while others are not.
func TestAServerBeforeItsNode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, n := single(t)
		log := server.Group{ID: 2, Name: "log", Group: n.node.Group("log")}
		early := newServer(t, server.Options{
			ID: n.id, Cluster: "test", Members: c.members, Logger: silent,
			Groups: []server.Group{{ID: 1, Name: "kv"}, {ID: 2, Name: "log"}},
		})
		x := c.listen(n, early)

		pages := func() {
			t.Helper()
			for _, path := range []string{"/", "/healthz", "/metrics", "/status"} {
				code, _, body := fetch(t, x, path)
				require.Equal(t, http.StatusOK, code, "%s: %s", path, body)
			}
		}
		pages()
		_, _, body := fetch(t, x, "/readyz")
		require.Contains(t, body, "the node is starting: its directory is being opened")
		answer := refused(c, x, "log", rpc.VerbAppend, &rpc.AppendArgs{Body: b("x")})
		require.Equal(t, rpc.CodeUnavailable, answer.Code)
		require.Contains(t, answer.Message, "group log waits to be opened")

		early.SetNode(n.node)
		require.NoError(t, early.SetGroup(log))
		call[rpc.AppendResult](c, x, "log", rpc.VerbAppend, &rpc.AppendArgs{Body: b("served while kv is being opened")})
		pages()
		_, _, body = fetch(t, x, "/readyz")
		require.Contains(t, body, "the node is starting: 1 of 2 groups are open")
		require.NotContains(t, body, "group log")

		require.Error(t, early.SetGroup(log), "twice")
		require.Error(t, early.SetGroup(server.Group{ID: 1, Name: "kv"}), "nothing new")
		require.Error(t, early.SetGroup(server.Group{ID: 9, Name: "other", Err: node.ErrClosed}))
		require.NoError(t, early.SetGroup(server.Group{ID: 1, Name: "kv", Err: node.ErrClosed}))
		code, _, body := fetch(t, x, "/healthz")
		require.Equal(t, http.StatusServiceUnavailable, code)
		require.Contains(t, body, "group kv could not be opened")
	})
}

// TestProgressIsShown: of the group that is being opened, in bytes where they are known.
func TestProgressIsShown(t *testing.T) {
	t.Parallel()
	metrics := server.NewMetrics()
	s, err := server.New(server.Options{ID: "n1", Metrics: metrics, Logger: silent, Groups: []server.Group{{ID: 1, Name: "kv"}}})
	require.NoError(t, err)
	defer s.Close()
	opening := metrics.Hooks().Opening
	opening(1, "kv", node.Opening{})
	require.Regexp(t, `^group kv is being opened, for \d+s so far$`, s.Unready()[1])
	opening(1, "kv", node.Opening{Step: "loading the snapshot", Done: 300 << 20, Total: 1200<<20 + 1})
	require.Regexp(t, `^group kv is being opened, for \d+s so far: loading the snapshot, 300 of 1201 MiB$`, s.Unready()[1])
	require.Empty(t, s.Unhealthy())
}
