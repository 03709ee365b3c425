package client_test

import (
	"context"
	"net"
	"runtime"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/base/lookup"
)

func TestStatusOutwaitsADeadNameServer(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	_, port, _ := net.SplitHostPort(l.Addr().String())
	require.NoError(t, l.Close())
	defer func(system *lookup.Table) { lookup.System = system }(lookup.System)
	synctest.Test(t, func(t *testing.T) {
		lookup.System = &lookup.Table{Resolve: func(ctx context.Context, _ string) ([]string, error) {
			return []string{"127.0.0.1"}, clock.Sleep(ctx, 5*time.Second)
		}}
		defer lookup.System.Close()
		c, err := client.Open(client.Options{Endpoints: []string{"db.internal:" + port}})
		require.NoError(t, err)
		defer c.Close()
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		_, err = c.Status(ctx)
		refused := syscall.ECONNREFUSED
		if runtime.GOOS == "windows" {
			refused = 10061 // WSAECONNREFUSED, which package syscall lacks
		}
		require.ErrorIs(t, err, refused, "the address was never dialed")
	})
}
