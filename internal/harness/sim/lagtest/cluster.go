package lagtest

import (
	"context"
	"log/slog"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/sim/disk"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// Cluster is three nodes, each with a store "kv" and a log "log".
type Cluster struct {
	// Nodes[0] is the one that faults affect.
	Nodes []*Node

	t       *testing.T
	network *transport.Network
	// flushes and applies block the first node's disk and state machine. appends drops the entries
	// that are sent to it.
	flushes, applies, appends gate
}

// Node is a member of a Cluster.
type Node struct {
	*node.Node
	Store *kv.Store
	Log   *node.Group

	disk *disk.Disk
	port port
}

// Start starts a cluster in which the node with the given index leads both groups. Outside a bubble
// it runs in real time.
func Start(t *testing.T, leader int) *Cluster {
	c := &Cluster{t: t, network: transport.NewNetwork()}
	var peers []node.Peer
	for _, id := range []node.NodeID{"n1", "n2", "n3"} {
		peers = append(peers, node.Peer{ID: id, Address: "memory:" + string(id)})
	}
	for i := range peers {
		c.Nodes = append(c.Nodes, c.open(peers, i))
	}
	c.Write("elected")
	for _, n := range c.Nodes {
		for _, g := range n.groups() {
			if g.Role().Ready {
				require.NoError(t, g.Transfer(t.Context(), peers[leader].ID))
			}
		}
	}
	c.Write("start")
	return c
}

func (c *Cluster) open(peers []node.Peer, i int) *Node {
	id := peers[i].ID
	n := &Node{disk: disk.New(uint64(i)), port: port{conns: make(chan net.Conn), closed: make(chan struct{})}}
	opts := node.Options{Dir: "data", ID: id, Client: string(id) + ":1", Peers: peers, FS: n.disk, Owners: 1,
		Transport: lossyTransport{c.network.Transport(id), &c.appends}, Clock: bubbleClock{time.Now()},
		Logger: slog.New(slog.DiscardHandler)}
	engines, err := kv.NewFactory(kv.BTree, kv.EngineOptions{})
	require.NoError(c.t, err)
	store := node.GroupOptions{ID: 1, Name: "kv", Factory: engines, SegmentSize: 1 << 16}
	if i == 0 {
		// The flush stalls in the hook that ends it. In the disk it would hold a mutex, and the time of
		// a bubble stops while a goroutine waits for one.
		opts.Hooks.Flushed = func(node.GroupID, int, time.Duration) { c.flushes.pass() }
		store.Factory = gatedFactory{engines, &c.applies}
	}
	n.Node, err = node.Open(opts)
	require.NoError(c.t, err)
	c.t.Cleanup(func() {
		c.Repair()
		_ = n.Close() // It reports the fault that the test has caused.
	})
	group, err := n.OpenGroup(store)
	require.NoError(c.t, err)
	n.Store, err = kv.Attach(group)
	require.NoError(c.t, err)
	n.Log, err = n.OpenGroup(node.GroupOptions{ID: 2, Name: "log", SegmentSize: 1 << 16})
	require.NoError(c.t, err)
	return n
}

// bubbleClock is the time of the bubble. A node's default clock reads the system's.
type bubbleClock struct{ start time.Time }

// Monotonic implements node.Clock.
func (c bubbleClock) Monotonic() raft.Monotonic { return raft.Monotonic(time.Since(c.start)) }

// Wall implements node.Clock.
func (bubbleClock) Wall() int64 { return time.Now().UnixNano() }

func (n *Node) groups() []*node.Group { return []*node.Group{n.Store.Group(), n.Log} }

// Write puts a key into the store and appends it to the log, through the second node. It waits for
// a change of leader if necessary, so the key may be written more than once.
func (c *Cluster) Write(key string) { c.write(key, nil) }

func (c *Cluster) write(key string, padding []byte) {
	c.untilDone(func(ctx context.Context) error {
		_, err := c.Nodes[1].Store.Put(ctx, []byte(key), padding)
		return err
	})
	c.untilDone(func(ctx context.Context) error {
		_, err := c.Nodes[1].Log.ProposeAnywhere(ctx, append([]byte(key), padding...))
		return err
	})
}

func (c *Cluster) untilDone(do func(context.Context) error) {
	for attempt := 0; ; attempt++ {
		ctx, cancel := context.WithTimeout(c.t.Context(), 500*time.Millisecond)
		err := do(ctx)
		if err == nil {
			cancel()
			return
		}
		<-ctx.Done()
		cancel()
		require.Less(c.t, attempt, 50, "the healthy nodes take no writes: %v", err)
	}
}

// Address is the address of the node's client port, for Dial.
func (n *Node) Address() string { return string(n.ID()) + ":1" }

// Listener is the node's client port.
func (n *Node) Listener() net.Listener { return &n.port }

// Dial connects to the client port of a node.
func (c *Cluster) Dial(ctx context.Context, address string) (net.Conn, error) {
	for _, n := range c.Nodes {
		if n.Address() != address {
			continue
		}
		near, far := net.Pipe()
		select {
		case n.port.conns <- far:
			return near, nil
		case <-n.port.closed:
		case <-ctx.Done():
		}
	}
	return nil, net.ErrClosed
}

// port is a listener in memory.
type port struct {
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

// Accept implements net.Listener.
func (p *port) Accept() (net.Conn, error) {
	select {
	case conn := <-p.conns:
		return conn, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (p *port) Close() error {
	p.once.Do(func() { close(p.closed) })
	return nil
}

// Addr implements net.Listener.
func (p *port) Addr() net.Addr { return &net.UnixAddr{Net: "pipe", Name: "pipe"} }
