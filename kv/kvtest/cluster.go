package kvtest

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// The groups that a node has by default.
const (
	storeName = "kv"
	logName   = "log"
)

// Options configure a Cluster. Zero values mean the defaults.
type Options struct {
	// Engine is the storage engine of all stores. Default kv.BTree.
	Engine kv.EngineKind
	// Seed determines the faults that [Cluster.RunFaults] injects, the election timeouts, and which
	// unflushed writes survive a crash. Default: the environment variable KVTEST_SEED, or else a
	// random seed. If Seed is 0 and the test fails, the seed that was used is logged.
	Seed uint64
	// Latency is the one-way delay of the simulated network. Default 1 ms.
	Latency time.Duration
	// Voters, if not 0, turns on automatic membership, as kv.Options.Voters does. The nodes then find
	// each other through seeds; see [Cluster.AddReplicas].
	Voters int
	// Configure, if set, is called each time that node i starts, and may change that node's
	// options: groups, timeouts, hooks and the logger, for example. By default the logger's output
	// is discarded. The default groups are the store "kv" (Groups[0], ID 1) and the log "log"
	// (Groups[1], ID 2). Both groups have a SegmentSize of 1 MiB, which also limits the size of a
	// write. Configure may wrap Node.FS, Node.Transport and Node.Clock, but each wrapper must
	// forward its calls to the original value.
	Configure func(i int, opts *kv.HostOptions)
}

// Cluster is a set of nodes in the test's process.
type Cluster struct {
	t       testing.TB
	opts    Options
	network *network
	// peers are the initial members. With Options.Voters there are none.
	peers []node.Peer
	// services start with each node. The test's goroutine owns the list.
	services []serviceFunc

	mu      sync.Mutex
	members []*member
	clients []*client.Client
}

// New starts a cluster of 1 or more nodes. When New returns, node 0 leads every group.
func New(t testing.TB, nodes int) *Cluster {
	t.Helper()
	return NewWith(t, nodes, Options{})
}

// NewWith starts a cluster of 1 or more nodes as [New] does, with the settings in opts.
func NewWith(t testing.TB, nodes int, opts Options) *Cluster {
	t.Helper()
	if nodes < 1 || opts.Latency < 0 {
		t.Fatalf("kvtest: expected at least 1 node and no negative latency, found %d and %v", nodes, opts.Latency)
	}
	if opts.Voters < 0 {
		t.Fatalf("kvtest: expected Options.Voters to be 0 or more, found %d", opts.Voters)
	}
	opts.Seed, opts.Latency = chooseSeed(t, opts.Seed), cmp.Or(opts.Latency, time.Millisecond)
	c := &Cluster{t: t, opts: opts, network: newNetwork(opts.Latency)}
	t.Cleanup(c.close)
	if opts.Voters != 0 {
		c.bootstrap(nodes)
		return c
	}
	for range nodes {
		c.peers = append(c.peers, c.newMember().peer())
	}
	for i := range nodes {
		c.Restart(i)
	}
	c.hastenElections()
	c.SetLeader(0)
	return c
}

func (c *Cluster) close() {
	c.mu.Lock()
	clients := c.clients
	c.mu.Unlock()
	for _, remote := range clients {
		_ = remote.Close() // The test may have closed it.
	}
	for i := range c.Size() {
		c.Crash(i)
	}
	c.network.close()
}

// Size returns the number of nodes, running or not. Safe for concurrent use.
func (c *Cluster) Size() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	size := len(c.members)
	for size > 0 && c.members[size-1].host.Load() == nil { // Add is still starting it.
		size--
	}
	return size
}

func (c *Cluster) member(i int) *member {
	c.mu.Lock()
	defer c.mu.Unlock()
	if i < 0 || i >= len(c.members) {
		panic(fmt.Sprintf("kvtest: there is no node %d in a cluster of %d", i, len(c.members)))
	}
	return c.members[i]
}

// ID returns the name of node i: "n1" for node 0, and so on. Safe for concurrent use.
func (c *Cluster) ID(i int) kv.NodeID { return nodeID(c.member(i).index) }

func nodeID(i int) kv.NodeID { return kv.NodeID(fmt.Sprintf("n%d", i+1)) }

// Address returns the address of the client port of node i. The address is on the cluster's
// in-memory network, so connect to it with [Link.Dial]. Safe for concurrent use.
func (c *Cluster) Address(i int) string { return address(c.member(i).index, clientPort) }

// Host returns the kv.Host of node i. While the node is down, Host returns the node's previous
// host, which is closed. A restart creates a new host, so don't keep the result. Safe for
// concurrent use.
func (c *Cluster) Host(i int) *kv.Host { return c.member(i).host.Load() }

// Store returns the store named "kv" on node i. Call Store again after the node restarts.
func (c *Cluster) Store(i int) *kv.Store { return c.Host(i).Store(storeName) }

// Log returns the log named "log" on node i. Call Log again after the node restarts.
func (c *Cluster) Log(i int) *kv.Log { return c.Host(i).Log(logName) }

// Client opens a remote client with all nodes as its endpoints. The client is closed when the test
// ends.
func (c *Cluster) Client() *client.Client {
	c.t.Helper()
	return c.ClientWith(client.Options{})
}

// ClientWith opens a remote client as [Cluster.Client] does, with the settings in opts. By default
// the client connects to all nodes through a new [Link]. To inject faults into the client's
// connections, set opts.Dial to the Dial method of your own Link.
func (c *Cluster) ClientWith(opts client.Options) *client.Client {
	c.t.Helper()
	if opts.Dial == nil {
		opts.Dial = c.Link().Dial
	}
	if len(opts.Endpoints) == 0 {
		for _, i := range c.Replicas() {
			opts.Endpoints = append(opts.Endpoints, c.Address(i))
		}
	}
	remote, err := client.Open(opts)
	if err != nil {
		c.t.Fatalf("kvtest: opening a client: %v", err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.clients = append(c.clients, remote)
	return remote
}

// Add starts a new node, makes it a voter of every group that is on all nodes, and returns the node's
// number. A majority of each group's voters must be running and reachable.
//
// With Options.Voters, Add starts one replica as [Cluster.AddReplicas] does, and the cluster chooses its role.
func (c *Cluster) Add() int {
	c.t.Helper()
	if c.opts.Voters != 0 {
		return c.AddReplicas(1)[0]
	}
	m := c.newMember()
	c.Restart(m.index)
	peer := m.peer()
	for _, change := range []raft.MemberChange{
		{Kind: raft.AddLearner, ID: peer.ID, Address: peer.Address},
		{Kind: raft.PromoteMember, ID: peer.ID},
	} {
		await(c.t, fmt.Sprint("adding ", peer.ID), func(ctx context.Context) error {
			return c.Host(c.Leader()).ChangeMembers(ctx, []raft.MemberChange{change})
		})
	}
	return m.index
}

// Isolate cuts node i off from its peers, until [Cluster.Heal] is called. Clients can still reach
// the node.
func (c *Cluster) Isolate(i int) {
	for peer := range c.Size() {
		if peer != i {
			c.Cut(i, peer)
			c.Cut(peer, i)
		}
	}
}

// Cut blocks the messages from one node to another, until [Cluster.Heal] is called. The other
// direction still works.
func (c *Cluster) Cut(from, to int) { c.member(from).link.Block(c.member(to).index) }

// Heal restores the network between the nodes: it undoes every [Cluster.Isolate] and [Cluster.Cut].
// Safe for concurrent use.
func (c *Cluster) Heal() {
	c.mu.Lock()
	members := slices.Clone(c.members)
	c.mu.Unlock()
	for _, m := range members {
		m.link.Heal()
	}
}
