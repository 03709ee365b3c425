package rpc_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
)

// TestContextEndsWithItsRequest: work that a handler left running sees that the request has ended.
func TestContextEndsWithItsRequest(t *testing.T) {
	ended := make(chan error)
	p := listen(t, rpc.ServerOptions{Handler: handlerFunc(func(ctx context.Context, _ *rpc.Call) (rpc.Message, error) {
		go func() {
			<-ctx.Done()
			ended <- ctx.Err()
		}()
		return &rpc.PutResult{}, nil
	})})
	require.NoError(t, p.dial(rpc.ConnOptions{}).Call(context.Background(), "g", rpc.VerbPut, &rpc.PutArgs{}, &rpc.PutResult{}))
	require.ErrorIs(t, <-ended, context.Canceled)
}
