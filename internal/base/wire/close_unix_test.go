//go:build unix

package wire_test

import (
	"io"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/wire"
)

// TestCloseWhileForking: between fork and exec a child has a copy of every descriptor. The other
// side doesn't wait for it.
func TestCloseWhileForking(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer listener.Close()
	ours, err := net.Dial("tcp", listener.Addr().String())
	require.NoError(t, err)
	theirs, err := listener.Accept()
	require.NoError(t, err)
	defer theirs.Close()
	child, err := ours.(*net.TCPConn).File()
	require.NoError(t, err)
	defer child.Close()
	_, err = ours.Write([]byte("last words"))
	require.NoError(t, err)
	require.NoError(t, wire.Close(ours))
	require.NoError(t, theirs.SetReadDeadline(time.Now().Add(time.Minute))) // it would wait for the child
	got, err := io.ReadAll(theirs)
	require.NoError(t, err)
	require.Equal(t, "last words", string(got))
	require.ErrorIs(t, wire.Close(ours), net.ErrClosed)
}
