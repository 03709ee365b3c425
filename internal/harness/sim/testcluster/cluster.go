package testcluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/harness/sim/disk"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/server"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// The names of a cluster's groups.
const (
	StoreGroup = "kv"
	LogGroup   = "log"
)

// Options configure a cluster. Zero values mean the defaults.
type Options struct {
	// Nodes is the number of nodes. Default 1.
	Nodes int
	// Seed decides the election timeouts, and what a crash leaves of data that was not flushed.
	Seed uint64
	// Store and Log configure the two groups. ID, Name and Factory are ignored. SegmentSize is 64 KiB
	// by default. The store keeps its history until a caller compacts it.
	Store, Log node.GroupOptions
	// Hooks observe all nodes.
	Hooks node.Hooks
	// Logger receives the logs of all nodes. Default: they are discarded.
	Logger *slog.Logger
}

// Cluster is a set of nodes. One goroutine at a time may start and stop nodes or change their disks.
// The other methods are safe for concurrent use.
type Cluster struct {
	t         testing.TB
	opts      Options
	began     time.Time
	peers     []node.Peer
	members   []server.Member
	disks     []*disk.Disk
	peerLinks []*Link
	nodes     []atomic.Pointer[Node]
	starts    uint64
	routines  sync.WaitGroup

	mu      sync.Mutex
	clients []*client.Client
	links   []*Link
}

// Node is a running node.
type Node struct {
	Store *kv.Store
	Log   *node.Group

	node                 *node.Node
	factory              *kv.Factory
	server               *server.Server
	clientPort, peerPort *listener
}

// Run starts a cluster in a synctest bubble, calls test, and closes the cluster and its clients.
func Run(t *testing.T, opts Options, test func(*testing.T, *Cluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, opts)
		t.Cleanup(c.close)
		for i := range c.nodes {
			c.Start(i)
		}
		test(t, c)
	})
}

func newCluster(t testing.TB, opts Options) *Cluster {
	opts.Nodes = cmp.Or(opts.Nodes, 1)
	opts.Logger = cmp.Or(opts.Logger, slog.New(slog.DiscardHandler))
	opts.Store.ID, opts.Store.Name, opts.Store.SegmentSize = 1, StoreGroup, cmp.Or(opts.Store.SegmentSize, 1<<16)
	opts.Log.ID, opts.Log.Name, opts.Log.SegmentSize = 2, LogGroup, cmp.Or(opts.Log.SegmentSize, 1<<16)
	opts.Log.Factory = nil
	c := &Cluster{t: t, opts: opts, began: time.Now()}
	c.nodes = make([]atomic.Pointer[Node], opts.Nodes)
	for i := range opts.Nodes {
		id := node.NodeID(fmt.Sprintf("n%d", i+1))
		peer := string(id) + ":7410"
		c.peers = append(c.peers, node.Peer{ID: id, Address: peer})
		c.members = append(c.members, server.Member{ID: id, Peer: peer, Client: string(id) + ":7411"})
		c.disks = append(c.disks, disk.New(opts.Seed+uint64(i)))
		c.peerLinks = append(c.peerLinks, c.Link())
	}
	return c
}

func (c *Cluster) close() {
	for _, remote := range c.clients {
		_ = remote.Close()
	}
	for i := range c.nodes {
		c.Crash(i)
	}
	for _, l := range c.links {
		l.Break()
	}
	c.routines.Wait()
}

// Size returns the number of nodes, running or not.
func (c *Cluster) Size() int { return len(c.nodes) }

// ID returns the name of node i.
func (c *Cluster) ID(i int) node.NodeID { return c.peers[i].ID }

// Address returns the address of the client port of node i, which only a Link can dial.
func (c *Cluster) Address(i int) string { return c.members[i].Client }

// Node returns node i, or nil while it is down.
func (c *Cluster) Node(i int) *Node { return c.nodes[i].Load() }

// Leader returns the node that leads a group in the highest term, or -1 if none is ready to.
func (c *Cluster) Leader(group string) int {
	leader, term := -1, node.Term(0)
	for i := range c.nodes {
		if n := c.Node(i); n != nil {
			if role := n.node.Group(group).Role(); role.Ready && role.Term > term {
				leader, term = i, role.Term
			}
		}
	}
	return leader
}

// Client opens a client with a link of its own. opts.Endpoints are all nodes by default, and
// opts.Dial is ignored.
func (c *Cluster) Client(opts client.Options) (*client.Client, *Link) {
	link := c.Link()
	opts.Dial = link.Dial
	if opts.Endpoints == nil {
		for i := range c.nodes {
			opts.Endpoints = append(opts.Endpoints, c.Address(i))
		}
	}
	remote, err := client.Open(opts)
	if err != nil {
		c.t.Fatalf("opening a client: %v", err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.clients = append(c.clients, remote)
	return remote, link
}

// Start starts node i from its disk, unless it is running. The test fails if the node does not open.
func (c *Cluster) Start(i int) {
	if c.Node(i) != nil {
		return
	}
	n := &Node{clientPort: newListener(c.Address(i)), peerPort: newListener(c.peers[i].Address)}
	if err := c.open(i, n); err != nil {
		c.t.Fatalf("starting %s: %v", c.ID(i), errors.Join(err, n.close()))
	}
	c.routines.Go(func() { _ = n.server.Serve(n.clientPort) })
	c.nodes[i].Store(n)
}

// open opens the parts of a node. After an error the caller closes it.
func (c *Cluster) open(i int, n *Node) error {
	id, logger := c.ID(i), c.opts.Logger.With("node", c.ID(i))
	peers, err := transport.NewTCP(transport.TCPOptions{
		Address: c.peers[i].Address, Dial: c.peerLinks[i].Dial,
		Listen: func(string) (net.Listener, error) { return n.peerPort, nil },
	})
	if err != nil {
		return err
	}
	c.starts++
	n.node, err = node.Open(node.Options{
		Dir: "data", ID: id, Client: c.Address(i), Peers: c.peers, Transport: peers, FS: c.disks[i],
		Clock: clock{c.began}, Seed: c.opts.Seed<<16 + c.starts, Owners: 1, TickInterval: 25 * time.Millisecond,
		Logger: logger, Hooks: c.opts.Hooks,
	})
	if err != nil {
		return err
	}
	if n.factory, err = kv.NewFactory(kv.BTree, kv.EngineOptions{Logger: logger}); err != nil {
		return err
	}
	storeOptions := c.opts.Store
	storeOptions.Factory = n.factory
	group, err := n.node.OpenGroup(storeOptions)
	if err != nil {
		return err
	}
	if n.Store, err = kv.AttachWith(group, kv.AttachOptions{KeepHistory: -1}); err != nil {
		return err
	}
	if n.Log, err = n.node.OpenGroup(c.opts.Log); err != nil {
		return err
	}
	n.server, err = server.New(server.Options{Node: n.node, Members: c.members, Logger: logger, Groups: []server.Group{
		{ID: group.ID(), Name: StoreGroup, Group: group, Store: n.Store, Engine: string(kv.BTree)},
		{ID: n.Log.ID(), Name: LogGroup, Group: n.Log},
	}})
	return err
}

// close closes the parts that were opened.
func (n *Node) close() error {
	errs := []error{n.clientPort.Close(), n.peerPort.Close()}
	if n.server != nil {
		errs = append(errs, n.server.Close())
	}
	if n.node != nil {
		errs = append(errs, n.node.Close())
	}
	if n.factory != nil {
		errs = append(errs, n.factory.Close())
	}
	return errors.Join(errs...)
}

// Crash cuts the power of node i, if it is running: its connections break, and its disk keeps a
// random part of what was not flushed.
func (c *Cluster) Crash(i int) {
	n := c.nodes[i].Swap(nil)
	if n == nil {
		return
	}
	n.clientPort.breakAll()
	n.peerPort.breakAll()
	c.peerLinks[i].Break()
	c.disks[i].Halt()
	_ = n.close() // Fails, as the disk has no power.
	c.disks[i] = c.disks[i].Crash(disk.Cut{Seed: c.starts})
}

// Stop shuts node i down cleanly, if it is running. Requests under way get a second to finish.
func (c *Cluster) Stop(i int) {
	n := c.nodes[i].Swap(nil)
	if n == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_ = n.server.Shutdown(ctx) // Fails if requests were cut off.
	_ = n.close()              // May fail on a full disk.
	c.disks[i] = c.disks[i].KillProcess()
}

// Isolate cuts node i off from its peers. Clients still reach it.
func (c *Cluster) Isolate(i int) {
	for peer := range c.peers {
		if peer != i {
			c.Cut(i, peer)
			c.Cut(peer, i)
		}
	}
}

// Cut stalls the connections from one node to another, and makes new ones time out.
func (c *Cluster) Cut(from, to int) { c.peerLinks[from].Block(to) }

// Heal undoes every Isolate and Cut.
func (c *Cluster) Heal() {
	for _, l := range c.peerLinks {
		l.Heal()
	}
}

// FillDisk leaves no free space on the disk of node i, even if the node removes files.
func (c *Cluster) FillDisk(i int) { c.disks[i].SetCapacity(1) }

// FreeDisk undoes FillDisk.
func (c *Cluster) FreeDisk(i int) { c.disks[i].SetCapacity(0) }

// clock is a node.Clock that follows package time alone, and so the virtual time of a bubble.
type clock struct{ began time.Time }

// Monotonic returns the time since the cluster was created.
func (c clock) Monotonic() raft.Monotonic { return raft.Monotonic(time.Since(c.began)) }

// Wall returns the time of day.
func (clock) Wall() int64 { return time.Now().UnixNano() }
