//go:build unix

package main

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// startNotifying starts the first node of three, with NOTIFY_SOCKET set. The others never start.
func startNotifying(t *testing.T, socket string, env ...string) (p *proc, client string) {
	base := freeBase(t)
	address := func(offset int) string { return fmt.Sprintf("127.0.0.1:%d", base+offset) }
	peers := fmt.Sprintf("n1=%s,n2=%s,n3=%s", address(2), address(12), address(22))
	clients := fmt.Sprintf("n1=%s,n2=%s,n3=%s", address(1), address(11), address(21))
	cmd := exec.Command("env", "NOTIFY_SOCKET="+socket, os.Args[0], "server", "--dir", t.TempDir(),
		"--id", "n1", "--peers", peers, "--clients", clients, "--admin", address(3))
	cmd.Args = slices.Insert(cmd.Args, 1, env...)
	return startCommand(t, cmd), address(1)
}

// listenAsSystemd returns a socket for notifications, and a function that waits for the next one.
func listenAsSystemd(t *testing.T) (socket string, next func() string) {
	dir, err := os.MkdirTemp("", "notify") // the path of t.TempDir can be too long for a socket
	require.NoError(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	systemd, err := net.ListenPacket("unixgram", filepath.Join(dir, "socket"))
	require.NoError(t, err)
	t.Cleanup(func() { systemd.Close() })
	return systemd.LocalAddr().String(), func() string {
		require.NoError(t, systemd.SetReadDeadline(time.Now().Add(patience)))
		message := make([]byte, 256)
		n, _, err := systemd.ReadFrom(message)
		require.NoError(t, err)
		return string(message[:n])
	}
}

func TestTheFirstNodeOfThreeTellsSystemdThatItIsReady(t *testing.T) {
	t.Parallel()
	socket, next := listenAsSystemd(t)
	p, client := startNotifying(t, socket)
	require.Equal(t, "READY=1", next())
	conn, err := net.Dial("tcp", client)
	require.NoError(t, err)
	require.NoError(t, conn.Close())
	p.signal(t, syscall.SIGTERM)
	require.Equal(t, "STOPPING=1", next())
	require.Zero(t, p.end(t))
}

func TestANodeRunsWithoutItsServiceManager(t *testing.T) {
	t.Parallel()
	p, _ := startNotifying(t, filepath.Join(t.TempDir(), "missing"))
	p.logged(t, "can't notify the service manager")
	p.line(t, "n1 pid=")
	p.signal(t, syscall.SIGTERM)
	require.Zero(t, p.end(t))
}

func TestANodeWithoutALeaderSendsHeartbeatsOnceItIsReady(t *testing.T) {
	t.Parallel()
	socket, next := listenAsSystemd(t)
	p, _ := startNotifying(t, socket, "WATCHDOG_USEC=400000")
	require.Equal(t, []string{"READY=1", "WATCHDOG=1", "WATCHDOG=1"}, []string{next(), next(), next()})
	p.signal(t, syscall.SIGTERM)
	for state := next(); state != "STOPPING=1"; state = next() {
		require.Equal(t, "WATCHDOG=1", state)
	}
	require.Zero(t, p.end(t))
}
