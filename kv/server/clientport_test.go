package server_test

import (
	"fmt"
	"net"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/server"
)

// portsAt returns the frontends of a node with a client port, and with an admin port unless that is "".
func portsAt(client, admin string) []kv.Frontend {
	return []kv.Frontend{server.Frontend(server.PortOptions{Client: client, Admin: admin})}
}

// TestClientPort: other processes reach all groups of an embedded node, until its store is closed.
func TestClientPort(t *testing.T) {
	t.Parallel()
	c := &testCluster{t: t}
	opts := kv.Options{
		Dir: t.TempDir(), Cluster: "test", Logger: silent, Frontends: portsAt("127.0.0.1:0", ""),
		Groups: []kv.GroupOptions{kv.StoreGroup(2, "offsets"), kv.LogGroup(3, "commitlog")},
	}
	for revision := range uint64(2) { // the same options open it again
		store, err := kv.Open(opts)
		require.NoError(t, err)
		address := store.Host().Addr("client")
		require.Equal(t, address, store.Host().Options().Node.Client, "the node announces its port")
		conn, err := rpc.Dial(c.context(), address, rpc.ConnOptions{Cluster: "test"})
		require.NoError(t, err)
		n := &testNode{conn: conn}
		for _, group := range []string{"kv", "offsets"} {
			put := call[rpc.PutResult](c, n, group, rpc.VerbPut, &rpc.PutArgs{Key: b("a"), Value: b(group)})
			require.Equal(t, revision+1, put.Revision, group)
		}
		call[rpc.AppendResult](c, n, "commitlog", rpc.VerbAppend, &rpc.AppendArgs{Body: b("message")})
		item, err := store.Host().Store("offsets").Get(c.context(), b("a"))
		require.NoError(t, err)
		require.Equal(t, "offsets", string(item.Value))

		_, err = kv.Open(kv.Options{Dir: t.TempDir(), Logger: silent, Frontends: portsAt(address, "")})
		require.ErrorContains(t, err, "opening the client port at "+fmt.Sprintf("%q", address))
		require.NoError(t, store.Close())
		require.NoError(t, conn.Close())
		_, err = net.Dial("tcp", address)
		require.Error(t, err, "the port is closed with the store")
	}
}

// TestClientPortOfAFollower: it names the leader's port, which only the leader has told it.
func TestClientPortOfAFollower(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewWith(t, 3, kvtest.Options{Configure: func(_ int, opts *kv.HostOptions) {
			withoutMembers := server.PortOptions{ClientListener: opts.Frontends[0].Endpoints[0].Listener}
			opts.Frontends[0] = server.Frontend(withoutMembers)
		}})
		for _, follower := range []int{1, 2} {
			put := &rpc.PutArgs{Key: b("a"), Value: b("2")}
			err := connectTo(t, c, follower).Call(t.Context(), "kv", rpc.VerbPut, put, &rpc.PutResult{})
			var e *rpc.Error
			require.ErrorAs(t, err, &e)
			require.Equal(t, rpc.CodeNotLeader, e.Code)
			require.Equal(t, string(c.ID(0)), e.Leader)
			require.Equal(t, c.Address(0), e.Address)
		}
	})
}
