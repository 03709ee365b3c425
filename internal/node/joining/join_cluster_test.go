package joining_test

import (
	"context"
	"io"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/node/clustertest"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// startTCP starts a node on a port of its own, alone or to join.
func startTCP(t *testing.T, id raft.NodeID, join bool) (*instance.Node, string) {
	tcp, err := transport.NewTCP(transport.TCPOptions{Address: "127.0.0.1:0"})
	require.NoError(t, err)
	n, err := instance.Open(config.Options{Dir: "data", ID: id, Join: join,
		Peers:     []model.Peer{{ID: id, Address: tcp.Addr()}},
		Transport: tcp, FS: disk.New(1),
		ElectionTimeout: 10 * time.Second, // so that the leader stays on a busy machine
		Logger:          slog.New(slog.NewTextHandler(io.Discard, nil))})
	require.NoError(t, err)
	t.Cleanup(func() { n.Close() })
	_, err = n.OpenGroup(clustertest.StoreGroup())
	require.NoError(t, err)
	return n, tcp.Addr()
}

// A cluster of one grows to three over sockets, and goes on without the node with which it began.
func TestAClusterGrowsAndMovesOn(t *testing.T) {
	ctx := clustertest.Context(t)
	n1, _ := startTCP(t, "n1", false)
	g := n1.Group("kv")
	for s := g.Role(); !s.Ready; {
		var err error
		s, err = g.AwaitRole(ctx, s.Seq)
		require.NoError(t, err)
	}
	_, err := g.Append(ctx, replica.AppendOptions{}, []byte("x"))
	require.NoError(t, err)
	_, err = g.ChangeMembers(ctx, []raft.MemberChange{{Kind: raft.AddLearner, ID: "n2"}}, nil)
	require.ErrorContains(t, err, "invite it")
	var others []*replica.Group
	for _, id := range []raft.NodeID{"n2", "n3"} {
		n, address := startTCP(t, id, true)
		led := make(chan model.RoleState, 1)
		go func() {
			s, err := n.Group("kv").AwaitLeader(ctx, 0) // until it is added
			assert.NoError(t, err)
			led <- s
		}()
		directory, err := n1.Invite(ctx, id, address)
		require.NoError(t, err)
		require.Equal(t, n.Directory(), directory)
		require.Empty(t, led)
		clustertest.ChangeMember(ctx, t, g, raft.MemberChange{Kind: raft.AddLearner, ID: id, Promote: true})
		require.Equal(t, raft.NodeID("n1"), (<-led).Leader)
		others = append(others, n.Group("kv"))
	}
	index, err := g.Append(ctx, replica.AppendOptions{}, []byte("y"))
	require.NoError(t, err)
	for _, o := range others {
		require.NoError(t, o.WaitApplied(ctx, index.Index))
		at, err := o.Read(ctx)
		require.NoError(t, err)
		require.GreaterOrEqual(t, at, index.Index)
	}
	for len(g.Members().Configuration.Voters()) < 3 { // each is promoted once it has caught up
		require.NoError(t, ctx.Err())
		_, err := g.Append(ctx, replica.AppendOptions{}, []byte("z"))
		require.NoError(t, err)
	}
	clustertest.ChangeMember(ctx, t, g, raft.MemberChange{Kind: raft.RemoveMember, ID: "n1"})
	require.NoError(t, n1.Close())
	for s := others[0].Role(); s.Leader == raft.None || s.Leader == "n1"; {
		s, err = others[0].AwaitRole(ctx, s.Seq)
		require.NoError(t, err)
	}
	at, err := others[0].Read(ctx)
	require.NoError(t, err)
	require.GreaterOrEqual(t, at, index.Index)
}

// A node that was started as a cluster of its own, and written to, is to be added to another: that
// would replace all that it has.
func TestAClusterOfOneIsNotTakenOver(t *testing.T) {
	ctx := clustertest.Context(t)
	var groups []*replica.Group
	var nodes []*instance.Node
	var addresses []string
	for _, id := range []raft.NodeID{"n1", "n4"} {
		n, address := startTCP(t, id, false)
		g := n.Group("kv")
		for s := g.Role(); !s.Ready; {
			var err error
			s, err = g.AwaitRole(ctx, s.Seq)
			require.NoError(t, err)
		}
		_, err := g.Append(ctx, replica.AppendOptions{}, []byte("its own"))
		require.NoError(t, err)
		nodes, groups, addresses = append(nodes, n), append(groups, g), append(addresses, address)
	}
	err := context.DeadlineExceeded
	// Until it has answered in time.
	for wait := 100 * time.Millisecond; wait < time.Minute && !strings.Contains(err.Error(), "of its own"); wait *= 2 {
		short, cancel := context.WithTimeout(ctx, wait)
		_, err = nodes[0].Invite(short, "n4", addresses[1])
		cancel()
		require.Error(t, err)
	}
	require.ErrorContains(t, err, "node n4 is a cluster of its own")
	require.ErrorContains(t, err, "Join (--join)")

	// Naming its directory instead of inviting it fails as well.
	_, err = groups[0].ChangeMembers(ctx, []raft.MemberChange{
		{Kind: raft.AddLearner, ID: "n4", Address: addresses[1], Directory: nodes[1].Directory()}}, nil)
	require.NoError(t, err)
	_, err = groups[1].Append(ctx, replica.AppendOptions{}, []byte("goes on"))
	require.NoError(t, err)
	require.Len(t, groups[1].Members().Configuration.Members, 1)
}

// A cluster that began with one node and has grown is no new one, whatever its first node is told
// of its peers later.
func TestAClusterOfOneIsNoNewcomerLater(t *testing.T) {
	d := disk.New(1)
	start := func(peers ...model.Peer) *instance.Node {
		n, err := instance.Open(config.Options{Dir: "data", ID: "n1", Peers: peers, Listen: "127.0.0.1:0", FS: d,
			Logger: slog.New(slog.NewTextHandler(io.Discard, nil))})
		require.NoError(t, err)
		return n
	}
	require.NoError(t, start(model.Peer{ID: "n1"}).Close())
	n := start(model.Peer{ID: "n1", Address: "127.0.0.1:1"}, model.Peer{ID: "n2", Address: "127.0.0.1:2"},
		model.Peer{ID: "n3", Address: "127.0.0.1:3"})
	defer n.Close()
	require.True(t, n.Admitted())
}

// An address is asked each time: that a node answered at another one before says nothing of it.
func TestInviteAsksTheAddressThatItIsGiven(t *testing.T) {
	t.Parallel()
	ctx := clustertest.Context(t)
	n1, _ := startTCP(t, "n1", false)
	n2, address := startTCP(t, "n2", true)
	directory, err := n1.Invite(ctx, "n2", address)
	require.NoError(t, err)
	require.Equal(t, n2.Directory(), directory)

	nobody, err := net.Listen("tcp", "127.0.0.1:0") // a port that takes connections and is no node's
	require.NoError(t, err)
	defer nobody.Close()
	brief, cancel := context.WithCancel(ctx)
	go func() {
		defer cancel() // the wrong address was dialed, and does not answer
		if c, err := nobody.Accept(); err == nil {
			c.Close()
		}
	}()
	_, err = n1.Invite(brief, "n2", nobody.Addr().String())
	require.ErrorIs(t, err, context.Canceled)
	require.ErrorContains(t, err, "n2 at "+nobody.Addr().String()+" could not be invited")

	directory, err = n1.Invite(ctx, "n2", address)
	require.NoError(t, err)
	require.Equal(t, n2.Directory(), directory)
}
