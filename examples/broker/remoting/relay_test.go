package remoting

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestRelayGivesUpOnAPeerThatDoesNotRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		defer far.Close()
		c := newConn(t.Context(), near, Service{})
		defer c.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		large := &Command{Body: make([]byte, maxUnwritten)}
		for range 2 { // One is being written, and one waits.
			_, err := c.Relay(ctx, large)
			require.NoError(t, err)
			synctest.Wait()
		}
		began := time.Now()
		_, err := c.Relay(ctx, large)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Equal(t, time.Second, time.Since(began))
	})
}
