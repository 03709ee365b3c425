package etcd

import (
	"context"
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/test/bufconn"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

// clusterWithPorts starts three nodes with etcd ports that no client connects to. Node i advertises
// host-i:2379, unless configure changes that.
func clusterWithPorts(t *testing.T, configure func(i int, port *PortOptions, opts *kv.HostOptions)) *kvtest.Cluster {
	return kvtest.NewWith(t, 3, kvtest.Options{Seed: 1, Configure: func(i int, opts *kv.HostOptions) {
		port := PortOptions{Listener: bufconn.Listen(1), Advertise: fmt.Sprintf("host-%d:2379", i)}
		configure(i, &port, opts)
		opts.Frontends = append(opts.Frontends, Frontend(port))
	}})
}

func serverOf(c *kvtest.Cluster, i int) *Server {
	return c.Host(i).Servers()[1].(*frontend).server.Load()
}

// otherURLs returns the client URLs that node i lists for the other members.
func otherURLs(t *testing.T, c *kvtest.Cluster, i int) (urls []string) {
	list, err := (&cluster{Server: serverOf(c, i)}).MemberList(t.Context(), &pb.MemberListRequest{})
	require.NoError(t, err)
	for _, m := range list.Members {
		if m.Name != string(c.ID(i)) {
			urls = append(urls, m.ClientURLs...)
		}
	}
	return urls
}

func TestDeadMembersKeepTheirClientURL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		moved := false
		c := clusterWithPorts(t, func(i int, port *PortOptions, _ *kv.HostOptions) {
			if i == 2 && moved {
				port.Advertise = "moved:2379"
			}
		})
		time.Sleep(200 * time.Millisecond)
		c.Crash(2)
		require.Equal(t, []string{"http://host-1:2379", "http://host-2:2379"}, otherURLs(t, c, 0))
		c.Crash(0)
		c.Restart(0)
		require.Equal(t, []string{"http://host-1:2379", "http://host-2:2379"}, otherURLs(t, c, 0), "before the replay")

		moved = true
		c.Restart(2)
		c.SetLeader(0)
		joined := c.Add()
		time.Sleep(2 * time.Second)
		c.Crash(joined)
		require.Equal(t, []string{"http://host-1:2379", "http://moved:2379", "http://host-3:2379"}, otherURLs(t, c, 0))
	})
}

func TestMembersAreNotListedWithAWildcard(t *testing.T) {
	s := &Server{address: "0.0.0.0:2379", opts: Options{Node: "n1"}}
	require.NotContains(t, s.members(t.Context())[0].Address, "0.0.0.0")
	s.opts.Members = func(context.Context) []Member {
		return []Member{{Name: "n1", Peer: "a:7412"}, {Name: "n2", Peer: "b:7412", Address: "[::]:2379"}}
	}
	members := s.members(t.Context())
	require.Equal(t, "a:2379", members[0].Address)
	require.Equal(t, "b:2379", members[1].Address)
}

func TestAPanicInMembersFailsTheList(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		opts := Options{Store: kvtest.New(t, 1).Store(0), Members: func(context.Context) []Member { panic("broken") }}
		s, err := New(opts)
		require.NoError(t, err)
		defer s.Close()
		members := &cluster{Server: s}
		members.membersCallback.Log = slog.New(slog.DiscardHandler)
		_, err = members.MemberList(t.Context(), &pb.MemberListRequest{})
		require.ErrorContains(t, err, "Options.Members has panicked")
	})
}
