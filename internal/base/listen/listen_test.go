package listen

import (
	"errors"
	"net"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"
)

// interfaceOf returns the address on which the system listens.
func interfaceOf(t *testing.T, l net.Listener) netip.Addr {
	t.Helper()
	inner, ok := l.(*listener)
	require.True(t, ok)
	return inner.TCPListener.Addr().(*net.TCPAddr).AddrPort().Addr()
}

func TestNameThatLeadsNowhereElseListensEverywhere(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		found   []netip.Addr
		failure error
		note    string
	}{
		"a machine's own name on Debian":  {found: []netip.Addr{netip.MustParseAddr("127.0.1.1")}, note: "loopback interface"},
		"the same with IPv6":              {found: []netip.Addr{netip.MustParseAddr("::1"), netip.MustParseAddr("::ffff:127.0.0.1")}, note: "loopback interface"},
		"a pod whose name does not exist": {failure: errors.New("no such host"), note: "host-a can't be resolved (no such host)"},
		"the address of a proxy":          {found: []netip.Addr{netip.MustParseAddr("192.0.2.7")}, note: "host-a is 192.0.2.7, which is not an address of this machine"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l, note, err := at("host-a", "0", c.found, c.failure)
			require.NoError(t, err)
			defer l.Close()
			require.True(t, interfaceOf(t, l).IsUnspecified())
			require.Contains(t, note, c.note)
			host, port, err := net.SplitHostPort(l.Addr().String())
			require.NoError(t, err)
			require.Equal(t, "host-a", host)
			require.NotEqual(t, "0", port)
		})
	}
}

func TestAddressesAreTakenAsTheyAre(t *testing.T) {
	t.Parallel()
	for address, want := range map[string]string{
		"127.0.0.1:0": "127.0.0.1", "localhost:0": "127.0.0.1", "0.0.0.0:0": "::", ":0": "::",
	} {
		l, note, err := TCP(address)
		require.NoError(t, err, address)
		require.Empty(t, note)
		host, _, _ := net.SplitHostPort(l.Addr().String())
		require.NoError(t, l.Close())
		if want == "::" {
			require.True(t, netip.MustParseAddr(host).IsUnspecified(), host)
		} else {
			require.True(t, netip.MustParseAddr(host).IsLoopback(), host)
		}
	}
}

func TestPortInUse(t *testing.T) {
	t.Parallel()
	taken, err := net.Listen("tcp", ":0")
	require.NoError(t, err)
	defer taken.Close()
	_, port, _ := net.SplitHostPort(taken.Addr().String())
	l, _, err := at("host-a", port, []netip.Addr{netip.MustParseAddr("127.0.1.1")}, nil)
	require.Error(t, err)
	require.Nil(t, l)
}
