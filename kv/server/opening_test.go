package server_test

import (
	"net/http"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/server"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/node/model"
)

// TestAServerBeforeItsNode: the pages answer and clients are sent elsewhere; a group is served once
// it is open, while others are not.
func TestAServerBeforeItsNode(t *testing.T) {
	t.Parallel()
	c := &testCluster{t: t}
	reached, resume := make(chan struct{}), make(chan struct{})
	release := sync.OnceFunc(func() { close(resume) })
	hold := sync.OnceFunc(func() {
		close(reached)
		<-resume
	})
	opts := kv.HostOptions{
		Node:      node.Options{Dir: "data", FS: disk.New(1), Cluster: "test", Logger: silent},
		Groups:    []kv.GroupOptions{kv.LogGroup(2, "log"), brokenGroup()},
		Frontends: portsAt("127.0.0.1:0", ""),
	}
	opts.Node.Hooks.Opening = func(_ node.GroupID, name string, _ model.Opening) {
		if name == "broken" {
			hold()
		}
	}
	host, err := kv.NewHost(opts)
	require.NoError(t, err)
	defer host.Close()
	defer release()
	x := &testNode{server: server.Of(host)}
	x.conn, err = rpc.Dial(c.context(), host.Addr("client"), rpc.ConnOptions{Cluster: "test"})
	require.NoError(t, err)
	defer x.conn.Close()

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

	opened := make(chan error, 1)
	go func() { opened <- host.Open(t.Context()) }()
	<-reached
	_, err = host.Log("log").Append(c.context(), b("waits for the election"))
	require.NoError(t, err)
	call[rpc.AppendResult](c, x, "log", rpc.VerbAppend, &rpc.AppendArgs{Body: b("served while a group is being opened")})
	pages()
	_, _, body = fetch(t, x, "/readyz")
	require.Contains(t, body, "the node is starting: 1 of 2 groups are open")

	release()
	require.NoError(t, <-opened)
	code, _, body := fetch(t, x, "/healthz")
	require.Equal(t, http.StatusServiceUnavailable, code)
	require.Contains(t, body, "group broken could not be opened")
}

// TestProgressIsShown: of the group that is being opened, in bytes where they are known.
func TestProgressIsShown(t *testing.T) {
	t.Parallel()
	metrics := server.NewMetrics()
	opts := server.Options{Metrics: metrics, Logger: silent, Groups: []server.Group{{ID: 1, Name: "kv"}}}
	s, err := server.New(server.Opening(opts))
	require.NoError(t, err)
	defer s.Close()
	opening := metrics.Hooks().Opening
	opening(1, "kv", model.Opening{})
	require.Regexp(t, `^group kv is being opened, for \d+s so far$`, s.Unready()[1])
	opening(1, "kv", model.Opening{Step: "loading the snapshot", Done: 300 << 20, Total: 1200<<20 + 1})
	require.Regexp(t, `^group kv is being opened, for \d+s so far: loading the snapshot, 300 of 1201 MiB$`, s.Unready()[1])
	require.Empty(t, s.Unhealthy())
}
