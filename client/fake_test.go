package client_test

import (
	"context"
	"fmt"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// patience is the timeout for expected events. A passing test never waits that long.
const patience = time.Minute

// reply is what a fake node does with a request: answer, or not.
type reply func(ctx context.Context, call *rpc.Call) (rpc.Message, error)

// fakeNode is a node that does what a script says.
type fakeNode struct {
	t       testing.TB
	id      string
	cluster string
	address string
	server  *rpc.Server
	served  chan struct{}
	// dial is how clients reach it; nil means TCP.
	dial func(ctx context.Context, address string) (net.Conn, error)

	mu     sync.Mutex
	script []reply // for the next requests; the last one goes on
	// members is the reply to requests for the members, except those that require the leader.
	// Clients send such requests in the background.
	members reply
	asked   []rpc.Verb
	conns   []net.Conn
	lineage []string
}

// tap is a listener that lets a test cut connections.
type tap struct {
	net.Listener
	node *fakeNode
}

func (l tap) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err == nil {
		l.node.mu.Lock()
		l.node.conns = append(l.node.conns, c)
		l.node.mu.Unlock()
	}
	return c, err
}

func newStoppedNode(t testing.TB, id string, script []reply) *fakeNode {
	return &fakeNode{t: t, id: id, cluster: "c", script: script, members: code(rpc.CodeUnavailable)}
}

func newNode(t testing.TB, id string, script ...reply) *fakeNode {
	t.Helper()
	n := newStoppedNode(t, id, script)
	n.start("127.0.0.1:0")
	t.Cleanup(n.stop)
	return n
}

func (n *fakeNode) start(address string) {
	n.t.Helper()
	l, err := net.Listen("tcp", address)
	require.NoError(n.t, err)
	n.address = l.Addr().String()
	n.serve(l)
}

func (n *fakeNode) serve(l net.Listener) {
	n.server = rpc.NewServer(rpc.ServerOptions{Cluster: n.cluster, Node: n.id, Handler: n, Lineage: n.currentLineage})
	served := make(chan struct{})
	n.served = served
	go func() {
		defer close(served)
		n.server.Serve(tap{l, n})
	}()
}

func (n *fakeNode) stop() {
	n.server.Close()
	<-n.served
}

// cut breaks all connections.
func (n *fakeNode) cut() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, c := range n.conns {
		c.Close()
	}
	n.conns = nil
}

// do changes the script.
func (n *fakeNode) do(script ...reply) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.script = script
}

// has sets the reply to requests for the members.
func (n *fakeNode) has(members reply) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.members = members
}

// of sets the node's lineage.
func (n *fakeNode) of(lineage ...string) *fakeNode {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.lineage = lineage
	return n
}

func (n *fakeNode) currentLineage() ([]string, uint64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.lineage, 0
}

// count is the number of requests so far.
func (n *fakeNode) count() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.asked)
}

func (n *fakeNode) Handle(ctx context.Context, call *rpc.Call) (rpc.Message, error) {
	var who rpc.MembersArgs
	if call.Verb == rpc.VerbMembers && call.Decode(&who) == nil && !who.Leader {
		n.mu.Lock()
		answer := n.members
		n.mu.Unlock()
		return answer(ctx, call)
	}
	if err := call.CheckLineage(); err != nil {
		return nil, err
	}
	n.mu.Lock()
	n.asked = append(n.asked, call.Verb)
	var r reply
	if len(n.script) > 0 {
		r = n.script[0]
	}
	if len(n.script) > 1 {
		n.script = n.script[1:]
	}
	n.mu.Unlock()
	if r == nil {
		return nil, &rpc.Error{Code: rpc.CodeUnavailable, Message: n.id + " has no script"}
	}
	return r(ctx, call)
}

// The replies.

func give(result rpc.Message) reply {
	return func(context.Context, *rpc.Call) (rpc.Message, error) { return result, nil }
}

func fail(e rpc.Error) reply {
	return func(context.Context, *rpc.Call) (rpc.Message, error) { return nil, &e }
}

func code(c rpc.Code) reply { return fail(rpc.Error{Code: c, Message: "scripted"}) }

// leads names a leader.
func leads(id, address string) reply {
	return fail(rpc.Error{Code: rpc.CodeNotLeader, Leader: id, Address: address})
}

// hang blocks until the request is canceled.
func hang(ctx context.Context, _ *rpc.Call) (rpc.Message, error) {
	<-ctx.Done()
	return nil, &rpc.Error{Code: rpc.CodeUncertain}
}

// cutting breaks the connection instead of answering.
func (n *fakeNode) cutting(ctx context.Context, _ *rpc.Call) (rpc.Message, error) {
	n.cut()
	<-ctx.Done()
	return nil, ctx.Err()
}

// newClient returns a client with a short backoff.
func newClient(t testing.TB, change func(*client.Options), nodes ...*fakeNode) *client.Client {
	t.Helper()
	opts := client.Options{MinPause: time.Millisecond, MaxPause: 4 * time.Millisecond}
	for _, n := range nodes {
		opts.Endpoints, opts.Dial = append(opts.Endpoints, n.address), n.dial
	}
	if change != nil {
		change(&opts)
	}
	c, err := client.Open(opts)
	require.NoError(t, err)
	t.Cleanup(func() { c.Close() })
	return c
}

// deadPort returns an address that refuses connections until the test ends. It is the local end of
// an open connection, because the system would give a closed port to the next listener.
func deadPort(t testing.TB) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { l.Close() })
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}}
	conn, err := dialer.Dial("tcp", l.Addr().String())
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	return conn.LocalAddr().String()
}

var (
	ctx   = context.Background()
	key   = []byte("k")
	value = []byte("v")
)

// memory is a small store behind a fake node, for examples.
type memory struct {
	mu       sync.Mutex
	revision uint64
	items    map[string]model.Item
}

func (m *memory) Handle(_ context.Context, call *rpc.Call) (rpc.Message, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch call.Verb {
	case rpc.VerbPut:
		var args rpc.PutArgs
		if err := call.Decode(&args); err != nil {
			return nil, err
		}
		m.set(args.Key, args.Value)
		return &rpc.PutResult{Revision: m.revision}, nil
	case rpc.VerbGet:
		var args rpc.GetArgs
		if err := call.Decode(&args); err != nil {
			return nil, err
		}
		item, found := m.items[string(args.Key)]
		return &rpc.GetResult{Found: found, GetResult: model.GetResult{Item: item, Revision: model.Revision(m.revision)}}, nil
	case rpc.VerbSwap:
		var args rpc.SwapArgs
		if err := call.Decode(&args); err != nil {
			return nil, err
		}
		item, found := m.items[string(args.Key)]
		if uint64(item.ModRevision) != args.Expected {
			return &rpc.SwapResult{Revision: model.Revision(m.revision), Found: found, Current: item}, nil
		}
		m.set(args.Key, args.Value)
		return &rpc.SwapResult{Swapped: true, Revision: model.Revision(m.revision)}, nil
	}
	return nil, &rpc.Error{Code: rpc.CodeUnsupported, Field: "verb", Problem: fmt.Sprint(call.Verb)}
}

func (m *memory) set(key, value []byte) {
	m.revision++
	old := m.items[string(key)]
	if old.CreateRevision == 0 {
		old.CreateRevision = model.Revision(m.revision)
	}
	m.items[string(key)] = model.Item{
		Key: key, Value: value, CreateRevision: old.CreateRevision, ModRevision: model.Revision(m.revision),
		Version: old.Version + 1,
	}
}

// serveMemory serves a small store on a port of this machine.
func serveMemory() (address string, stop func()) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		panic(err)
	}
	s := rpc.NewServer(rpc.ServerOptions{Cluster: "c", Node: "n1", Handler: &memory{items: map[string]model.Item{}}})
	served := make(chan struct{})
	go func() {
		defer close(served)
		s.Serve(l)
	}()
	return l.Addr().String(), func() {
		s.Close()
		<-served
	}
}
