package client_test

import (
	"context"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
)

// pipes is a listener whose connections are in memory.
type pipes struct {
	conns chan net.Conn
	once  *sync.Once
	ended chan struct{}
}

func newPipes() pipes { return pipes{make(chan net.Conn), &sync.Once{}, make(chan struct{})} }

func (p pipes) Accept() (net.Conn, error) {
	select {
	case c := <-p.conns:
		return c, nil
	case <-p.ended:
		return nil, net.ErrClosed
	}
}

func (p pipes) Close() error {
	p.once.Do(func() { close(p.ended) })
	return nil
}

func (p pipes) Addr() net.Addr { return &net.UnixAddr{Name: "memory"} }

func (p pipes) dial(ctx context.Context, _ string) (net.Conn, error) {
	here, there := net.Pipe()
	select {
	case p.conns <- there:
		return here, nil
	case <-p.ended:
		return nil, syscall.ECONNREFUSED
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

var (
	pipePorts    sync.Map // the pipes of each address
	lastPipePort atomic.Int64
)

// newPipeNode is newNode without a socket, for use in testing/synctest. Tests whose result depends
// on a timeout need it: in real time, any timeout can expire on a busy machine.
func newPipeNode(t testing.TB, id string, script ...reply) *fakeNode {
	n, port := newStoppedNode(t, id, script), newPipes()
	n.address, n.dial = fmt.Sprintf("pipe-%d:1", lastPipePort.Add(1)), dialPipe
	pipePorts.Store(n.address, port)
	n.serve(port)
	t.Cleanup(n.stop)
	return n
}

// dialPipe connects to a node of newPipeNode.
func dialPipe(ctx context.Context, address string) (net.Conn, error) {
	port, found := pipePorts.Load(address)
	if !found {
		return nil, syscall.ECONNREFUSED
	}
	return port.(pipes).dial(ctx, address)
}
