package rpc_test

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// megabitConn carries 1 Mbit/s in each direction.
type megabitConn struct{ net.Conn }

const byteTime = 8 * time.Microsecond

func (c megabitConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b[:min(len(b), 16<<10)])
	time.Sleep(time.Duration(n) * byteTime)
	return n, err
}

func (c megabitConn) Write(b []byte) (written int, err error) {
	for written < len(b) && err == nil {
		var n int
		n, err = c.Conn.Write(b[written:min(len(b), written+16<<10)])
		written += n
		time.Sleep(time.Duration(n) * byteTime)
	}
	return written, err
}

func TestLargeMessagesPassASlowLink(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		value := make([]byte, 3<<20) // 25 s in each direction
		l := newPipes()
		p := serve(t, l, rpc.ServerOptions{Handler: handlerFunc(func(context.Context, *rpc.Call) (rpc.Message, error) {
			return &rpc.SwapResult{Found: true, Current: model.Item{Value: value}}, nil
		})})
		c := p.dial(rpc.ConnOptions{Dial: func(ctx context.Context, address string) (net.Conn, error) {
			conn, err := l.dial(ctx, address)
			return megabitConn{conn}, err
		}})
		var result rpc.SwapResult
		large := &rpc.PutArgs{Key: []byte("k"), Value: value}
		patience := rpc.Timeouts{Silence: 5 * time.Second}
		require.NoError(t, c.Await(t.Context(), patience, false, "g", rpc.VerbPut, large, &result))
		require.Len(t, result.Current.Value, len(value))

		patience.Slow = patience.Silence
		small := &rpc.PutArgs{Key: []byte("k")}
		require.NoError(t, c.Await(t.Context(), patience, false, "g", rpc.VerbPut, small, &result),
			"an answer that is arriving is not requested from another node")
	})
}
