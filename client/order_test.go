package client_test

import (
	"context"
	"errors"
	"net"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/harness/interleave"
	"github.com/ledgerkv/ledgerkv/internal/wire/rpc"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

func TestEveryOrder(t *testing.T) {
	t.Parallel()
	interleave.Test(t, interleave.Case{Name: "a client is closed while it connects and asks", Switches: 3, Draws: 100, Try: closeWhileAsked})
}

// pipes is a listener whose connections are in memory.
type pipes struct {
	conns chan net.Conn
	once  *sync.Once
	ended chan struct{}
}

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
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// keyEcho answers a read with the key that was asked for.
type keyEcho struct{}

func (keyEcho) Handle(_ context.Context, call *rpc.Call) (rpc.Message, error) {
	var args rpc.GetArgs
	if err := call.Decode(&args); err != nil {
		return nil, err
	}
	return &rpc.GetResult{Found: true, GetResult: model.GetResult{Item: model.Item{Key: args.Key}}}, nil
}

// closeWhileAsked: each call gets its own answer or ErrClosed, and nothing goes on after Close.
func closeWhileAsked(t *testing.T, together func(...func())) {
	s := rpc.NewServer(rpc.ServerOptions{Cluster: "c", Node: "n1", Handler: keyEcho{}})
	p := pipes{make(chan net.Conn), &sync.Once{}, make(chan struct{})}
	stopped := make(chan error, 1)
	go func() { stopped <- s.Serve(p) }()
	c, err := client.Open(client.Options{Endpoints: []string{"n1:1"}, Dial: p.dial})
	require.NoError(t, err)
	ask := func(key string) func() {
		return func() {
			item, err := c.Get(t.Context(), []byte(key))
			if !errors.Is(err, client.ErrClosed) {
				require.NoError(t, err)
				require.Equal(t, key, string(item.Key))
			}
		}
	}
	together(ask("a"), ask("b"), func() { require.NoError(t, c.Close()) })
	require.NoError(t, s.Close())
	require.ErrorIs(t, <-stopped, rpc.ErrClosed)
}
