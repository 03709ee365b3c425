package transporttest

import (
	"crypto/sha256"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// Fabric creates the transports under test. All transports of one Fabric must be able to connect to
// each other.
type Fabric struct {
	// New returns an unstarted transport for a node. New may be called again for the same node after
	// the node's previous transport is closed. The new transport must have the same address as the
	// old one.
	New func(t testing.TB, id raft.NodeID) transport.Transport
	// Address returns a node's address, whether or not the node is running.
	Address func(id raft.NodeID) string
	// Pump performs the pending work of a transport implementation that has no goroutines of its
	// own. Leave Pump nil for other implementations.
	Pump func()
}

// waitTimeout is how long the kit waits for an expected event.
const waitTimeout = 30 * time.Second

// Run runs the conformance tests. It calls newFabric once for each subtest.
func Run(t *testing.T, newFabric func(t testing.TB) Fabric) {
	cases := []struct {
		name string
		run  func(*Bench)
		// concurrent: the case needs an implementation with goroutines.
		concurrent bool
	}{
		{name: "frames arrive whole and in order", run: framesArrive},
		{name: "slices stay with their owners", run: slicesStay},
		{name: "a large batch arrives", run: largeBatch},
		{name: "without a link nothing is sent", run: notConnected},
		{name: "bad frames are not sent", run: badFrames},
		{name: "both sides admit before anything else", run: admission},
		{name: "a refused peer is told why and may come back", run: refusedPeer},
		{name: "a dialer may refuse too", run: refusedByDialer},
		{name: "strangers are refused by both", run: strangers},
		{name: "a bad hello does not start", run: badHello},
		{name: "a peer restarts", run: restart},
		{name: "peers come, go and move", run: setPeers},
		{name: "a peer is looked for at each of its addresses", run: manyAddresses},
		{name: "a replaced connection delivers nothing late", run: replaced},
		{name: "a connection may be given up", run: givenUp},
		{name: "close ends everything", run: closing},
		{name: "handlers may send", run: sendFromHandler},
		{name: "senders do not mix", run: concurrentSenders, concurrent: true},
		{name: "close does not wait for peers", run: closeWhileBusy, concurrent: true},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			fabric := newFabric(t)
			if c.concurrent && fabric.Pump != nil {
				return
			}
			c.run(NewBench(t, fabric))
		})
	}
}

// Bench is a test fixture that starts the nodes of one test and waits for their events.
type Bench struct {
	testing.TB
	Fabric Fabric
	board  *Board
}

// NewBench returns a bench without nodes.
func NewBench(t testing.TB, fabric Fabric) *Bench {
	return &Bench{TB: t, Fabric: fabric, board: NewBoard()}
}

// Node is a transport that a [Bench] has started, together with the [Recorder] that is its handler.
type Node struct {
	transport.Transport
	*Recorder
	ID raft.NodeID
}

// Hello returns the handshake message that [Bench.Start] uses for a node.
func (b *Bench) Hello(id raft.NodeID) transport.Hello {
	name := "kit"
	sum := sha256.Sum256([]byte(name))
	h := transport.Hello{
		Protocol:    transport.Range{Min: transport.ProtocolVersion, Max: transport.ProtocolVersion},
		Format:      transport.Range{Min: 1, Max: 1},
		Cluster:     [16]byte(sum[:16]),
		ClusterName: name,
		Node:        id,
	}
	directory := sha256.Sum256([]byte(id))
	copy(h.Directory[:], directory[:])
	return h
}

// Start starts a node that dials the given peers. The node is closed at the end of the test.
func (b *Bench) Start(id raft.NodeID, peers ...raft.NodeID) *Node {
	return b.StartAs(b.Hello(id), NewRecorder(b.board), peers...)
}

// StartAs is like [Bench.Start], but uses hello as the node's handshake message and r as its
// handler.
func (b *Bench) StartAs(hello transport.Hello, r *Recorder, peers ...raft.NodeID) *Node {
	b.Helper()
	n := &Node{Transport: b.Fabric.New(b, hello.Node), Recorder: r, ID: hello.Node}
	b.Cleanup(func() { _ = n.Close() })
	n.SetPeers(b.peers(peers...))
	require.NoError(b, n.Transport.Start(hello, r))
	return n
}

func (b *Bench) peers(ids ...raft.NodeID) map[raft.NodeID][]string {
	peers := make(map[raft.NodeID][]string)
	for _, id := range ids {
		peers[id] = []string{b.Fabric.Address(id)}
	}
	return peers
}

// Recorder returns a new [Recorder] to pass to [Bench.StartAs].
func (b *Bench) Recorder() *Recorder { return NewRecorder(b.board) }

// Pair starts two nodes that dial each other and waits until they are connected in both directions
// for every [transport.Class].
func (b *Bench) Pair() (n1, n2 *Node) {
	b.Helper()
	n1, n2 = b.Start("n1", "n2"), b.Start("n2", "n1")
	b.AwaitLinks(n1, "n2")
	b.AwaitLinks(n2, "n1")
	return n1, n2
}

// AwaitLinks waits until n has connected to peer at least once for every [transport.Class].
func (b *Bench) AwaitLinks(n *Node, peer raft.NodeID) {
	b.Helper()
	b.Await("links from "+string(n.ID)+" to "+string(peer), func() bool {
		for _, c := range transport.Classes {
			if n.Connections(peer, c) == 0 {
				return false
			}
		}
		return true
	})
}

// Await waits until cond returns true, and fails the test after 30 s. Await may sleep until one of
// the bench's Recorders records a handler call, so cond should depend only on what those Recorders
// have recorded.
func (b *Bench) Await(what string, cond func() bool) {
	b.Helper()
	deadline := time.NewTimer(waitTimeout)
	defer deadline.Stop()
	for {
		changed := b.board.Changed()
		if cond() {
			return
		}
		if b.Fabric.Pump != nil {
			b.Fabric.Pump()
			select {
			case <-deadline.C:
				require.FailNow(b, "waited in vain for "+what)
			default:
			}
			continue
		}
		select {
		case <-changed:
		case <-deadline.C:
			require.FailNow(b, "waited in vain for "+what)
		}
	}
}

// AwaitFrames waits until n has received at least count frames of class c from a peer, and returns
// all such frames.
func (b *Bench) AwaitFrames(n *Node, from raft.NodeID, c transport.Class, count int) []Received {
	b.Helper()
	b.Await("frames", func() bool { return len(n.Frames(from, c)) >= count })
	return n.Frames(from, c)
}
