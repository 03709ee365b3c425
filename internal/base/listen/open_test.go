package listen_test

import (
	"bytes"
	"log/slog"
	"net"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/listen"
)

type identity struct{ acceptPlain bool }

func (i *identity) TakesPlain() bool { return i == nil || i.acceptPlain }

var (
	withoutTLS = listen.SecurityOf((*identity)(nil), false)
	insecure   = listen.SecurityOf((*identity)(nil), true)
	withTLS    = listen.SecurityOf(&identity{}, false)
	moving     = listen.SecurityOf(&identity{acceptPlain: true}, false)
)

func TestOnlyLoopbackNeedsNoSecret(t *testing.T) {
	for _, host := range []string{"127.0.0.1", "127.8.9.1", "[::1]", "[::ffff:127.0.0.1]", "localhost", "LOCALHOST."} {
		require.NoError(t, withoutTLS.Check(listen.Port{Name: "peer", Address: host + ":1"}), host)
	}
	for _, host := range []string{
		"", "0.0.0.0", "[::]", "[::ffff:0.0.0.0]", "192.0.2.1", "[2001:db8::1]", "[fe80::1%lo]", "host-a", "127.0.0.1.example",
	} {
		port := listen.Port{Name: "peer", Address: host + ":1"}
		err := withoutTLS.Check(port)
		require.ErrorIs(t, err, listen.ErrUnprotected, host)
		require.ErrorContains(t, err, "the peer port ("+port.Address+")")
		require.ErrorContains(t, err, `"ledgerkv secret"`)
		for _, s := range []listen.Security{insecure, withTLS, moving} {
			require.NoError(t, s.Check(port), host)
		}
	}
}

func TestAnOpenListenerIsJudgedByItsAddress(t *testing.T) {
	for _, bound := range []net.Addr{&net.TCPAddr{IP: net.IPv6loopback}, &net.UnixAddr{Name: "socket"}} {
		require.NoError(t, withoutTLS.Check(listen.Port{Name: "client", Bound: bound}), bound)
	}
	for _, bound := range []net.Addr{&net.TCPAddr{}, &net.TCPAddr{IP: net.IPv6zero}, &net.TCPAddr{IP: net.IP{192, 0, 2, 1}}} {
		require.ErrorIs(t, withoutTLS.Check(listen.Port{Name: "client", Bound: bound}), listen.ErrUnprotected, bound)
	}
}

func TestAPortWithoutTLSIsRefusedOrWarnedOf(t *testing.T) {
	for _, address := range []string{"0.0.0.0:0", ":0", ""} {
		_, err := listen.Open("client", address, withoutTLS, slog.New(slog.DiscardHandler))
		require.ErrorIs(t, err, listen.ErrUnprotected, address)
	}
	for _, c := range []struct {
		name, address string
		security      listen.Security
		warnings      int
	}{
		{"client", "0.0.0.0:0", insecure, 1}, {"client", ":0", moving, 1}, {"admin", ":0", withoutTLS, 1},
		{"client", "0.0.0.0:0", withTLS, 0}, {"client", "127.0.0.1:0", withoutTLS, 0}, {"client", "localhost:0", withoutTLS, 0},
	} {
		var log bytes.Buffer
		l, err := listen.Open(c.name, c.address, c.security, slog.New(slog.NewTextHandler(&log, nil)))
		require.NoError(t, err)
		require.NoError(t, l.Close())
		require.Equal(t, c.warnings, strings.Count(log.String(), "without TLS"), "%s: %s", c.address, log.String())
	}
}
