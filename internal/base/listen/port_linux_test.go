package listen_test

import (
	"net"
	"os"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/listen"
)

// copied returns a copy of a listener's descriptor, like the one a child has between fork and exec.
func copied(t *testing.T, l net.Listener) *os.File {
	t.Helper()
	f, err := l.(interface{ File() (*os.File, error) }).File()
	require.NoError(t, err)
	t.Cleanup(func() { _ = f.Close() })
	return f
}

func TestPortIsFreeWhileAChildHasItsDescriptor(t *testing.T) {
	t.Parallel()
	ours, _, err := listen.TCP("127.0.0.1:0")
	require.NoError(t, err)
	theirs, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	copied(t, ours)
	copied(t, theirs)
	require.NoError(t, ours.Close())
	require.NoError(t, listen.Close(theirs))
	for _, l := range []net.Listener{ours, theirs} {
		again, err := net.Listen("tcp", l.Addr().String())
		require.NoError(t, err)
		require.NoError(t, again.Close())
	}
}

// TestPortThatAChildHolds: if a listener is closed without Close, as net/http does with a TLS
// listener, child processes hold the port until they call exec.
func TestPortThatAChildHolds(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	child := copied(t, l)
	require.NoError(t, l.Close())
	syscall.ForkLock.Lock() // a child is being forked
	outcome := make(chan error)
	go func() {
		again, _, err := listen.TCP(l.Addr().String())
		if err == nil {
			err = again.Close()
		}
		outcome <- err
	}()
	require.NoError(t, child.Close())
	syscall.ForkLock.Unlock()
	require.NoError(t, <-outcome)
}
