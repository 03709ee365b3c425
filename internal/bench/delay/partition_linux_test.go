package delay

import (
	"io"
	"net"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/testproc"
)

// connect returns a relay, and both ends of a connection that this process has dialed through it.
func connect(t *testing.T) (r *Relay, caller, node net.Conn) {
	address := testproc.Address(t)
	r, err := Listen(address, 0)
	require.NoError(t, err)
	t.Cleanup(r.Close)
	listener, err := net.Listen("tcp", r.Target)
	require.NoError(t, err)
	defer listener.Close()
	caller, err = net.Dial("tcp", address)
	require.NoError(t, err)
	t.Cleanup(func() { _ = caller.Close() })
	node, err = listener.Accept()
	require.NoError(t, err)
	t.Cleanup(func() { _ = node.Close() })
	return r, caller, node
}

// sendLast sends a byte and closes the connection.
func sendLast(t *testing.T, conn net.Conn) {
	_, err := conn.Write([]byte("x"))
	require.NoError(t, err)
	require.NoError(t, conn.Close())
}

func requireHeld(t *testing.T, conn net.Conn) {
	require.NoError(t, conn.SetReadDeadline(time.Now().Add(200*time.Millisecond)))
	_, err := conn.Read(make([]byte, 1))
	require.ErrorIs(t, err, os.ErrDeadlineExceeded)
}

func requireDelivered(t *testing.T, conn net.Conn) {
	require.NoError(t, conn.SetReadDeadline(time.Now().Add(time.Minute)))
	data, err := io.ReadAll(conn)
	require.NoError(t, err)
	require.Equal(t, "x", string(data))
}

func TestAPartitionHoldsBackOnlyTheConnectionsToTheNode(t *testing.T) {
	isolated, toIsolated, atIsolated := connect(t)
	other, toOther, atOther := connect(t)
	relays := []*Relay{isolated, other}
	node := testproc.Start(t, exec.Command("sleep", "600"))
	require.NoError(t, Isolate(relays, 0, node.Cmd.Process.Pid))

	sendLast(t, toIsolated)
	sendLast(t, toOther)
	requireHeld(t, atIsolated)
	requireDelivered(t, atOther)
	Heal(relays)
	requireDelivered(t, atIsolated)
}

func TestAPartitionHoldsBackTheConnectionsThatTheNodeHasDialed(t *testing.T) {
	isolated, _, _ := connect(t)
	other, toOther, atOther := connect(t)
	relays := []*Relay{isolated, other}
	require.NoError(t, Isolate(relays, 0, os.Getpid()))

	sendLast(t, atOther)
	requireHeld(t, toOther)
	Heal(relays)
	requireDelivered(t, toOther)
}
