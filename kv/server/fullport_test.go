package server_test

import (
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/server"
	"github.com/ledgerkv/ledgerkv/secure"
)

// fill opens connections to a client port until it refuses one.
func fill(t *testing.T, address string, opts rpc.ConnOptions) {
	for {
		conn, err := rpc.Dial(t.Context(), address, opts)
		if err != nil {
			require.ErrorContains(t, err, "reached its limit")
			return
		}
		t.Cleanup(func() { conn.Close() })
	}
}

func TestAFullClientPortServesMembersAndWarns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 3)
		_, err := c.Host(0).CreateGroup(t.Context(), kv.NewGroup{Name: "tenant", Nodes: []string{"n2"}})
		require.NoError(t, err)
		time.Sleep(10 * time.Second)
		fill(t, c.Address(1), rpc.ConnOptions{Dial: c.Link().Dial})

		_, err = c.Host(0).DB("tenant").Put(t.Context(), []byte("k"), nil)
		require.NoError(t, err)
		require.NoError(t, c.Host(1).Ready())
		require.NoError(t, c.Host(1).Healthy())
		remote := c.Client()
		problems, err := remote.Problems(t.Context())
		require.NoError(t, err)
		require.Len(t, problems, 1)
		require.Equal(t, "port_full", problems[0].Code)
		require.EqualValues(t, "warning", problems[0].Severity)
		require.Equal(t, []string{"n2"}, problems[0].Nodes)

		require.NoError(t, remote.Close())
		time.Sleep(time.Minute)
		require.Empty(t, c.Host(1).Problems())
	})
}

func TestWithTLSAFullPortNeedsProofOfAMembersName(t *testing.T) {
	identity, err := secure.Load(secure.Options{Secret: "Zk3vQ8pLr1XwT7uYb2NcH5dJm9AeG4sKo6fVi0RxWqE=", AcceptPlain: true})
	require.NoError(t, err)
	opts := kv.Options{Dir: t.TempDir(), Logger: silent, Listen: "127.0.0.1:0",
		Frontends: []kv.Frontend{server.Frontend(server.PortOptions{Client: "127.0.0.1:0"})}}
	opts.NodeOptions.TLS = identity
	store, err := kv.Open(opts)
	require.NoError(t, err)
	defer store.Close()
	_, err = store.Host().CreateGroup(t.Context(), kv.NewGroup{Name: "tenant"}) // A lone node has no catalog before.
	require.NoError(t, err)
	address := store.Host().Addr("client")
	fill(t, address, rpc.ConnOptions{})

	as := func(certified, named string) rpc.ConnOptions {
		own, err := identity.ForNode(certified)
		require.NoError(t, err)
		return rpc.ConnOptions{Dial: own.DialPeer, Node: named}
	}
	for _, unproven := range []rpc.ConnOptions{
		{Node: "n1"}, {Dial: identity.Dial, Node: "n1"}, as("n9", "n1"), as("n9", "n9"),
	} {
		_, err = rpc.Dial(t.Context(), address, unproven)
		require.ErrorContains(t, err, "reached its limit")
	}
	member, err := rpc.Dial(t.Context(), address, as("n1", "n1"))
	require.NoError(t, err)
	require.NoError(t, member.Close())
}

func TestAFullAdminPortWarns(t *testing.T) {
	store, err := kv.Open(kv.Options{Dir: t.TempDir(), Logger: silent,
		Frontends: []kv.Frontend{server.Frontend(server.PortOptions{Client: "127.0.0.1:0", Admin: "127.0.0.1:0"})}})
	require.NoError(t, err)
	defer store.Close()
	for range 128 {
		conn, err := net.Dial("tcp", store.Host().Addr("admin"))
		require.NoError(t, err)
		defer conn.Close()
	}
	require.Eventually(t, func() bool {
		for _, p := range store.Host().Problems() {
			if p.Code == "port_full" && p.Cause == "the admin port has too many connections, and refuses new ones" {
				return true
			}
		}
		return false
	}, 10*time.Second, 10*time.Millisecond)
	require.NoError(t, store.Host().Healthy())
}
