//go:build long

package client_test

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/harness/interleave"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

func TestEveryOrder(t *testing.T) {
	t.Parallel()
	interleave.Test(t, interleave.Case{
		Name: "a client is closed while it connects and asks", Switches: 3, Draws: 100,
		Try: closeWhileAsked,
	})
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
	p := newPipes()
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
