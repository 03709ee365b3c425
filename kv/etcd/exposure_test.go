package etcd

import (
	"log/slog"
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/listen"
	"github.com/ledgerkv/ledgerkv/kv"
)

// closedWildcard is a closed listener that says it is on every interface.
type closedWildcard struct{}

func (closedWildcard) Accept() (net.Conn, error) { return nil, net.ErrClosed }
func (closedWildcard) Close() error              { return nil }
func (closedWildcard) Addr() net.Addr            { return &net.TCPAddr{IP: net.IPv6zero} }

func TestAPortWithoutTLSNeedsInsecureOffLoopback(t *testing.T) {
	t.Parallel()
	log := slog.New(slog.DiscardHandler)
	for _, c := range []struct {
		host, port bool
		want       error
	}{{false, false, listen.ErrUnprotected}, {true, false, net.ErrClosed}, {false, true, net.ErrClosed}} {
		store, err := kv.Open(kv.Options{Dir: t.TempDir(), Insecure: c.host, Logger: log})
		require.NoError(t, err)
		s, err := New(Options{Store: store, Insecure: c.port, Logger: log})
		require.NoError(t, err)
		require.ErrorIs(t, s.Serve(closedWildcard{}), c.want)
		require.NoError(t, s.Close())
		require.NoError(t, store.Close())
	}
}
