package admission_test

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/clustertest"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// pipePorts connects transports by address, so that two of them can have the same node ID.
type pipePorts struct{ byAddress sync.Map }

type pipePort struct {
	conns  chan net.Conn
	closed chan struct{}
}

func (p *pipePort) Addr() net.Addr { return &net.UnixAddr{Name: "pipe"} }

func (p *pipePort) Close() error { close(p.closed); return nil }

func (p *pipePort) Accept() (net.Conn, error) {
	select {
	case conn := <-p.conns:
		return conn, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

func (ports *pipePorts) transport(t *testing.T, address string) transport.Transport {
	tcp, err := transport.NewTCP(transport.TCPOptions{Address: address, Dial: ports.dial,
		Listen: func(string) (net.Listener, error) {
			p := &pipePort{make(chan net.Conn), make(chan struct{})}
			ports.byAddress.Store(address, p)
			return p, nil
		}})
	require.NoError(t, err)
	return tcp
}

func (ports *pipePorts) dial(ctx context.Context, address string) (net.Conn, error) {
	if p, ok := ports.byAddress.Load(address); ok {
		near, far := net.Pipe()
		select {
		case p.(*pipePort).conns <- far:
			return near, nil
		case <-p.(*pipePort).closed:
		case <-ctx.Done():
		}
	}
	return nil, net.ErrClosed
}

func TestCloneIsRefusedAndReportsItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ports := clustertest.New(t, 3, clustertest.LogGroup()), &pipePorts{}
		var refusals atomic.Int64
		for _, p := range c.Peers {
			opts := c.Options(p.ID)
			opts.Transport = ports.transport(t, p.Address)
			opts.Hooks.Refused = func(raft.NodeID, string) { refusals.Add(1) }
			c.StartWith(opts)
		}
		c.Propose("log", "first")
		c.CaughtUp("log")
		time.Sleep(2 * time.Second)

		original, opts := c.Nodes["n2"], c.Options("n2")
		defer original.Close()
		opts.FS, opts.Transport = c.Disks["n2"].KillProcess(), ports.transport(t, "elsewhere:1")
		clone := c.StartWith(opts)
		c.Nodes["n2"] = original
		defer clone.Close()
		time.Sleep(time.Second)
		require.NoError(t, clone.Cloned(), "it could be a restart that the peers have not noticed")
		require.Zero(t, refusals.Load())
		time.Sleep(10 * time.Second)
		require.ErrorContains(t, clone.Cloned(), "this node is a clone")
		require.Error(t, clone.Group("log").Recovering(), "it has given up its votes")
		require.NotZero(t, refusals.Load())
		require.NoError(t, original.Cloned())
		c.Propose("log", "second")
		requireRecovered(c, "n2", 0)

		// Without the original, the clone is an older copy that has moved.
		c.Stop("n2")
		port, _ := ports.byAddress.Load("elsewhere:1")
		ports.byAddress.Store("memory:n2", port)
		c.Nodes["n2"] = clone
		c.CaughtUp("log")
		time.Sleep(5 * time.Second)
		require.NoError(t, clone.Cloned())
		require.NoError(t, clone.Group("log").Recovering())
	})
}
