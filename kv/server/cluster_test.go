package server_test

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/server"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// patience is the timeout of every wait in the tests.
const patience = 2 * time.Minute

var silent = slog.New(slog.NewTextHandler(io.Discard, nil))

// testNode is a node of a kvtest.Cluster, with a connection to its client port.
type testNode struct {
	index  int
	id     node.NodeID
	disk   faultyDisk
	host   *kv.Host
	node   *node.Node
	server *server.Server
	// metrics count the node's events for a server that a test creates with server.New.
	metrics *server.Metrics
	address string
	conn    *rpc.Conn
	// served receives the result of Serve, for a server that testCluster.listen has started.
	served chan error
}

// faultyDisk is the part of a kvtest node's disk that injects finer faults than FillDisk.
type faultyDisk interface {
	Inject(disk.Fault) func()
	SetCapacity(uint64)
	Flip(name string, off int64, mask byte) error
	Used() uint64
}

// testCluster adds connections in the wire protocol to a kvtest.Cluster. Each node has the store
// "kv", the log "log" and the damaged group "broken".
type testCluster struct {
	*kvtest.Cluster
	t       *testing.T
	members []server.Member
	nodes   []*testNode
	// lastPort is the last port that listen has opened.
	lastPort int
}

// brokenGroup returns a group that a host finds damaged, and so leaves out.
func brokenGroup() kv.GroupOptions {
	group := kv.LogGroup(3, "broken")
	group.Factory, group.SegmentSize = damagedFactory{}, 1<<16
	return group
}

// damagedFactory has no stored state, and fails to open a new one.
type damagedFactory struct{}

func (damagedFactory) Epochs(uint64, string) ([]uint64, error) { return nil, nil }

func (damagedFactory) Drop(statemachine.Place) error { return nil }

func (damagedFactory) Open(statemachine.Place) (statemachine.Machine, error) {
	return nil, &ledger.CorruptionError{Path: "broken", Err: errors.New("its disk is gone")}
}

// newCluster starts a cluster in which node 0 leads. configure changes a node's options at each start.
func newCluster(t *testing.T, size int, configure ...func(int, *kv.HostOptions)) *testCluster {
	t.Helper()
	c := &testCluster{t: t, lastPort: 8000}
	for i := range size {
		c.nodes = append(c.nodes, &testNode{index: i})
	}
	c.Cluster = kvtest.NewWith(t, size, kvtest.Options{Seed: 1, Configure: func(i int, opts *kv.HostOptions) {
		n := c.nodes[i]
		n.disk, n.metrics = opts.Node.FS.(faultyDisk), server.NewMetrics()
		opts.Node.Cluster, opts.Node.Hooks = "test", n.metrics.Hooks()
		opts.Groups = append(opts.Groups, brokenGroup())
		smallSegments(i, opts)
		opts.Groups[0].SegmentSize, opts.Groups[1].KeepBytes = 1<<18, 1<<16
		for _, change := range configure {
			change(i, opts)
		}
		c.members = membersOf(opts.Node.Peers)
		opts.Frontends[0] = server.Frontend(server.PortOptions{
			ClientListener: opts.Frontends[0].Endpoints[0].Listener, Members: c.members, Version: "v0",
		})
	}})
	for _, n := range c.nodes {
		c.connect(n)
	}
	return c
}

func membersOf(peers []node.Peer) (members []server.Member) {
	for _, p := range peers {
		id := string(p.ID)
		members = append(members, server.Member{ID: p.ID, Peer: p.Address, Client: id + ":7411", Admin: "admin-" + id})
	}
	return members
}

// newPartialCluster starts some nodes of a new cluster of three. The others have never run.
func newPartialCluster(t *testing.T, started int) *testCluster {
	t.Helper()
	return newRestartedCluster(t, started, func(*kv.HostOptions) {}, func(opts *kv.HostOptions) {
		opts.Node.Dir = "empty"
		opts.Node.Peers = []node.Peer{
			{ID: "n1", Address: "n1:7410"}, {ID: "n2", Address: "n2:7410"}, {ID: "n3", Address: "n3:7410"},
		}
	})
}

// newRestartedCluster starts a cluster with the first options, stops it, and starts it with the second.
func newRestartedCluster(t *testing.T, size int, first, second func(*kv.HostOptions)) *testCluster {
	t.Helper()
	configure := first
	c := newCluster(t, size, func(_ int, opts *kv.HostOptions) { configure(opts) })
	for _, n := range c.nodes {
		n.close(t)
	}
	configure = second
	for _, n := range c.nodes {
		c.restart(n)
	}
	return c
}

func (c *testCluster) restart(n *testNode) {
	c.t.Helper()
	c.Restart(n.index)
	c.connect(n)
}

// connect points n at the node's current host.
func (c *testCluster) connect(n *testNode) {
	c.t.Helper()
	n.id, n.address, n.host = c.ID(n.index), c.Address(n.index), c.Host(n.index)
	n.node, n.server, n.conn = n.host.Node(), server.Of(n.host), c.dial(n.address, "")
}

func (c *testCluster) dial(address, token string) *rpc.Conn {
	c.t.Helper()
	conn, err := rpc.Dial(c.context(), address, rpc.ConnOptions{Cluster: "test", Token: token, Dial: c.Link().Dial})
	require.NoError(c.t, err)
	c.t.Cleanup(func() { conn.Close() })
	return conn
}

// newServer calls server.New, and closes the server when the test ends.
func newServer(t *testing.T, opts server.Options) *server.Server {
	t.Helper()
	s, err := server.New(opts)
	require.NoError(t, err)
	t.Cleanup(func() { s.Close() })
	return s
}

// listen serves s at a further port of n, and connects to it.
func (c *testCluster) listen(n *testNode, s *server.Server) *testNode {
	c.t.Helper()
	c.lastPort++
	l, served := c.Listen(n.index, c.lastPort), make(chan error, 1)
	go func() { served <- s.Serve(l) }()
	address := l.Addr().String()
	return &testNode{id: n.id, server: s, address: address, conn: c.dial(address, ""), served: served}
}

// close stops a node without a hand-over.
func (n *testNode) close(t *testing.T) {
	t.Helper()
	require.NoError(t, n.host.Stop())
}

// failFlushesOfTheStore makes the next write to the group "kv" fail. It first moves the log to a new
// segment: one that was ever flushed together with another group's is flushed through the journal.
func (c *testCluster) failFlushesOfTheStore(n *testNode) {
	c.leader("log")
	synctest.Wait()
	for range 5 {
		call[rpc.PutResult](c, n, "kv", rpc.VerbPut, &rpc.PutArgs{Key: b("filler"), Value: make([]byte, 60<<10)})
	}
	synctest.Wait()
	n.disk.Inject(disk.Fault{Ops: []disk.OpKind{disk.OpDatasync}, Path: "data/groups/0000000000000001/*/*"})
}

// damage returns why the group "broken" could not be opened.
func damage(t *testing.T, c *kvtest.Cluster) string {
	t.Helper()
	err := c.Host(0).Groups()[2].Err
	require.ErrorContains(t, err, "its disk is gone")
	return err.Error()
}

func (c *testCluster) context() context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	c.t.Cleanup(cancel)
	return ctx
}

// leader returns the leader of a group and, unless it is alone, a follower that knows it.
func (c *testCluster) leader(group string) (leads, follows *testNode) {
	c.t.Helper()
	leads = c.nodes[c.LeaderOf(group)]
	if len(c.nodes) == 1 {
		return leads, nil
	}
	follows = c.nodes[(leads.index+1)%len(c.nodes)]
	require.Eventually(c.t, func() bool {
		return follows.node.Group(group).Role().Leader == leads.id
	}, patience, time.Millisecond)
	return leads, follows
}

// call asks a node, which has to answer with success.
func call[R any, P interface {
	*R
	rpc.Message
}](c *testCluster, n *testNode, group string, verb rpc.Verb, args rpc.Message) R {
	c.t.Helper()
	var result R
	require.NoError(c.t, n.conn.Call(c.context(), group, verb, args, P(&result)), "%v", verb)
	return result
}

// refused asks a node, which has to answer with an error.
func refused(c *testCluster, n *testNode, group string, verb rpc.Verb, args rpc.Message) *rpc.Error {
	c.t.Helper()
	var answer *rpc.Error
	require.ErrorAs(c.t, n.conn.Call(c.context(), group, verb, args, &rpc.Empty{}), &answer, "%v", verb)
	return answer
}
