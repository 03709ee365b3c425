package etcd

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/serve/monitor"
	"github.com/ledgerkv/ledgerkv/kv"
)

// outOfFiles is a listener whose first Accept fails.
type outOfFiles struct {
	net.Listener
	failed bool
}

func (l *outOfFiles) Accept() (net.Conn, error) {
	if !l.failed {
		l.failed = true
		return nil, &net.OpError{Op: "accept", Err: syscall.EMFILE}
	}
	return l.Listener.Accept()
}

func TestThePortBearsTooManyClients(t *testing.T) {
	t.Parallel()
	s, err := New(Options{Store: openStore(t, kv.BTree), MaxConns: 1})
	require.NoError(t, err)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	served := make(chan error, 1)
	go func() { served <- s.Serve(&outOfFiles{Listener: l}) }()
	ask := func() (net.Conn, error) {
		conn, err := net.Dial("tcp", l.Addr().String())
		if err == nil {
			t.Cleanup(func() { conn.Close() })
			fmt.Fprint(conn, "GET /version HTTP/1.1\r\nHost: a\r\n\r\n")
			_, err = http.ReadResponse(bufio.NewReader(conn), nil)
		}
		return conn, err
	}
	first, err := ask()
	require.NoError(t, err)
	_, err = ask()
	require.Error(t, err)
	require.Contains(t, s.monitor.Problems(monitor.Warning), "the etcd port has too many connections, and refuses new ones")
	require.Empty(t, s.monitor.Problems(monitor.Unready))
	require.NoError(t, first.Close())
	require.Eventually(t, func() bool { _, err := ask(); return err == nil }, time.Minute, 10*time.Millisecond)
	require.NoError(t, s.Close())
	require.NoError(t, <-served)
}
