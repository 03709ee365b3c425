package server

import (
	"context"
	"net"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/examples/broker/internal/datadir"
)

// silentAddress returns an address at which a dial times out, because its accept queue is full.
func silentAddress(t *testing.T) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	raw, err := l.(*net.TCPListener).SyscallConn()
	require.NoError(t, err)
	require.NoError(t, raw.Control(func(fd uintptr) { require.NoError(t, syscall.Listen(int(fd), 0)) }))
	conn, err := net.Dial("tcp", l.Addr().String())
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return l.Addr().String()
}

func TestUnreachableSlavesDoNotHideOneThatHasData(t *testing.T) {
	t.Parallel()
	c, o := withSlave(t, "ASYNC_MASTER")
	slave := c.brokers[1]
	waitListed(t, o.client, slave)
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	addresses := append(slices.Repeat([]string{silentAddress(t)}, 20), slave.address)
	require.ErrorContains(t, datadir.CheckSlaves(ctx, o.client.Identity, addresses, "a"), slave.address+" has the data")
}
