package server_test

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/server"
	"github.com/ledgerkv/ledgerkv/node"
)

// TestPortsOfAStore: an embedded store has the admin port's pages, until it is closed.
func TestPortsOfAStore(t *testing.T) {
	t.Parallel()
	c := &testCluster{t: t}
	store, err := kv.Open(kv.Options{Dir: t.TempDir(), Cluster: "test", Logger: silent,
		Frontends: portsAt("127.0.0.1:0", "127.0.0.1:0")})
	require.NoError(t, err)
	defer store.Close()
	conn, err := rpc.Dial(c.context(), store.Host().Addr("client"), rpc.ConnOptions{Cluster: "test"})
	require.NoError(t, err)
	defer conn.Close()
	admin := call[rpc.NodeStatus](c, &testNode{conn: conn}, "", rpc.VerbStatus, &rpc.Empty{}).Admin
	answer, err := http.Get("http://" + admin + "/cluster")
	require.NoError(t, err)
	require.NoError(t, answer.Body.Close())
	require.Equal(t, http.StatusOK, answer.StatusCode)

	_, err = kv.Open(kv.Options{Dir: t.TempDir(), Logger: silent, Frontends: portsAt("127.0.0.1:0", admin)})
	require.ErrorContains(t, err, "opening the admin port at")
	require.NoError(t, store.Close())
	_, err = http.Get("http://" + admin + "/cluster")
	require.Error(t, err, "the port is closed with the store")
}

// The admin port serves while the groups load. A program's Tables can't use its store by then.
func TestTablesAreNotRequestedWhileTheGroupsLoad(t *testing.T) {
	t.Parallel()
	tables := func(context.Context) []server.Table { return []server.Table{{Title: "Orders"}} }
	host, err := kv.NewHost(kv.HostOptions{
		Node:      node.Options{Dir: t.TempDir(), Logger: silent},
		Groups:    []kv.GroupOptions{kv.StoreGroup(1, "kv")},
		Frontends: []kv.Frontend{server.Frontend(server.PortOptions{Client: "127.0.0.1:0", Tables: tables})},
	})
	require.NoError(t, err)
	defer host.Close()
	hasTables := func() bool { return len(server.Of(host).Overview(t.Context()).Tables) > 0 }
	require.False(t, hasTables())
	require.NoError(t, host.Open(t.Context()))
	require.Eventually(t, hasTables, time.Minute, 10*time.Millisecond)
}

func TestAFrontendRefusesAnEmptyClientAddress(t *testing.T) {
	t.Parallel()
	opts := kv.Options{Dir: "data", Frontends: []kv.Frontend{server.Frontend(server.PortOptions{})}}
	require.ErrorContains(t, opts.Validate(), "expected host:port")
}
