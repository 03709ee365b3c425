package server_test

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/serve/overview"
	"github.com/ledgerkv/ledgerkv/internal/store/errcode"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/server"
	"github.com/ledgerkv/ledgerkv/node"
)

func TestPagesWithUsersAndNoTLS(t *testing.T) {
	t.Parallel()
	// The pages query the other nodes over TCP, so this test needs sockets and runs in real time.
	var members []server.Member
	var ports []net.Listener
	for _, id := range []node.NodeID{"n1", "n2", "n3"} {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		members = append(members, server.Member{ID: id, Client: l.Addr().String()})
		ports = append(ports, l)
	}
	c := kvtest.NewWith(t, 3, kvtest.Options{Configure: func(i int, opts *kv.HostOptions) {
		opts.Node.Cluster = "test"
		opts.Node.ElectionTimeout = 10 * time.Second
		opts.Frontends[0] = server.Frontend(server.PortOptions{ClientListener: ports[i], Members: members,
			AdminAccess: server.AdminAccess{Data: server.AccessOpen}})
	}})
	siteOf := func(i int) *site {
		h := c.Host(i)
		return &site{t, h, h.Store("kv"), server.Of(h).Admin(), http.Header{"Authorization": {"Bearer root-token"}}}
	}
	leader := c.Leader()
	follower := (leader + 1) % 3
	siteOf(leader).addUsers("public/")
	holder, err := coord.NewSession(t.Context(), siteOf(leader).store, coord.SessionOptions{TTL: time.Hour})
	require.NoError(t, err)
	defer holder.Close(t.Context())
	_, err = coord.NewMutex(holder, "l").Lock(t.Context())
	require.NoError(t, err)

	for i := range 3 {
		require.EventuallyWithT(t, func(t *assert.CollectT) {
			locks := siteOf(i).request("/console/locks", nil).Body.String()
			require.Contains(t, locks, fmt.Sprint("pid ", os.Getpid()))
			var state overview.Cluster
			require.NoError(t, json.Unmarshal(siteOf(i).request("/cluster", nil).Body.Bytes(), &state))
			require.Empty(t, state.Problems)
			require.Len(t, state.Nodes, 3)
			require.False(t, slices.ContainsFunc(state.Nodes, func(n overview.Node) bool {
				return n.State != overview.StateReady || n.Behind > 0
			}))
			require.EqualValues(t, c.ID(leader), state.Groups[0].Leader)
		}, patience, 50*time.Millisecond)
	}

	call := func(token, group string, verb rpc.Verb, args, result rpc.Message) rpc.Code {
		opts := rpc.ConnOptions{Token: token, Node: string(c.ID(follower))}
		conn, err := rpc.Dial(t.Context(), members[leader].Client, opts)
		require.NoError(t, err)
		defer conn.Close()
		return errcode.Of(conn.Call(t.Context(), group, verb, args, result))
	}
	status := func(token string) rpc.Code { return call(token, "", rpc.VerbStatus, &rpc.Empty{}, &rpc.NodeStatus{}) }
	passes := bridge.Node(c.Host(follower).Node()).Passes
	pass := passes.For(string(c.ID(leader)))
	require.Equal(t, rpc.CodeOK, status(pass))
	require.Equal(t, rpc.CodeDenied, status(""))
	require.Equal(t, rpc.CodeDenied, status(strings.ToLower(pass)))
	require.Equal(t, rpc.CodeDenied, status(passes.For(string(c.ID((leader+2)%3)))), "it is for another node")
	require.Equal(t, rpc.CodeDenied, call(pass, "kv", rpc.VerbGet, &rpc.GetArgs{Key: []byte("k")}, &rpc.GetResult{}))
}

func TestAPassEndsWithTheMembership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 3)
		counts := func() bool {
			time.Sleep(100 * time.Millisecond)
			pass := bridge.Node(c.Host(2).Node()).Passes.For(string(c.ID(0)))
			require.NotEmpty(t, pass)
			return bridge.Node(c.Host(0).Node()).Passes.IsMembers(access.HashToken(pass))
		}
		require.True(t, counts())
		removal := []kv.MemberChange{{Kind: kv.RemoveMember, ID: c.ID(2)}}
		require.NoError(t, c.Host(0).ChangeMembers(t.Context(), removal))
		require.False(t, counts())
	})
}
