package transport_test

import (
	"context"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/transporttest"
	"github.com/ledgerkv/ledgerkv/node/transport"
)

// machine is a transport on pipes. It tells a caller the addresses that it has taken from its hello.
type machine struct {
	*transporttest.Recorder
	tcp    *transport.TCP
	dialed chan net.Conn
	closed chan struct{}
	dials  atomic.Int64
	// routes are the machines at the hosts that this one reaches, after a delay. Other hosts are silent.
	routes map[string]*machine
	delay  time.Duration
}

func (m *machine) Accept() (net.Conn, error) {
	select {
	case conn := <-m.dialed:
		return conn, nil
	case <-m.closed:
		return nil, net.ErrClosed
	}
}

func (m *machine) Close() error {
	close(m.closed)
	return nil
}

func (m *machine) Addr() net.Addr { return &net.TCPAddr{Port: 7412} }

func (m *machine) Respond(h transport.Hello, _ bool, _ []byte) []byte {
	if h.Unconfirmed {
		return []byte("perhaps " + h.Address)
	}
	return []byte(h.Address + " " + h.Client)
}

// newMachine starts a machine at a host, whose connections appear to come from source.
func newMachine(t *testing.T, h transport.Hello, host, source string) *machine {
	m := &machine{
		Recorder: transporttest.NewRecorder(transporttest.NewBoard()),
		dialed:   make(chan net.Conn), closed: make(chan struct{}), routes: map[string]*machine{},
	}
	dial := func(ctx context.Context, address string) (net.Conn, error) {
		m.dials.Add(1)
		to, _, _ := net.SplitHostPort(address)
		var dialed chan net.Conn
		if other := m.routes[to]; other != nil {
			dialed = other.dialed
			time.Sleep(m.delay)
		}
		near, far := net.Pipe()
		select {
		case dialed <- ends{far, to, source}:
			return ends{near, host, to}, nil
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	var err error
	m.tcp, err = transport.NewTCP(transport.TCPOptions{
		Address: ":7412", Dial: dial, Listen: func(string) (net.Listener, error) { return m, nil },
	})
	require.NoError(t, err)
	require.NoError(t, m.tcp.Start(h, m))
	t.Cleanup(func() { m.tcp.Close() })
	return m
}

func wildcardHello(process uint64) transport.Hello {
	return transport.Hello{
		Protocol: transport.Range{Min: transport.ProtocolVersion, Max: transport.ProtocolVersion},
		Format:   transport.Range{Min: 1, Max: 1}, ClusterName: "c",
		Node: "caller", Directory: [16]byte{1}, Process: process, Address: "0.0.0.0:7412", Client: ":7411",
	}
}

const (
	ownHost  = "198.51.100.2"
	gateway  = "203.0.113.9"
	sidecar  = "127.0.0.6"
	thisHost = "198.51.100.1"
)

// callerAndMember returns two machines. The member reaches itself on the loopback interface, and nothing else.
func callerAndMember(t *testing.T, h transport.Hello, source string) (caller, member *machine) {
	own := wildcardHello(1)
	own.Node = "member"
	own.Directory = [16]byte{2}
	member = newMachine(t, own, thisHost, thisHost)
	caller = newMachine(t, h, ownHost, source)
	member.routes[sidecar] = member
	caller.routes[thisHost] = member
	return caller, member
}

func (m *machine) seenAs(t *testing.T) string {
	answer, err := m.tcp.Query(t.Context(), thisHost+":7412", []byte("?"))
	require.NoError(t, err)
	return string(answer)
}

func TestACallerIsWhereACallBackFindsIt(t *testing.T) {
	at := func(host string) string { return host + ":7412 " + host + ":7411" }
	for name, c := range map[string]struct {
		source, leadsBack, leadsToClone, want string
		edit                                  func(*transport.Hello)
	}{
		"directly":             {source: ownHost, want: at(ownHost)},
		"sidecar":              {source: sidecar, leadsBack: ownHost, want: at(ownHost)},
		"source NAT":           {source: gateway, leadsBack: ownHost, want: at(ownHost)},
		"forwarded port":       {source: gateway, leadsBack: gateway, want: at(gateway)},
		"both lead back":       {source: gateway, leadsBack: gateway + " " + ownHost, want: at(gateway)},
		"another process":      {source: gateway, leadsBack: ownHost, leadsToClone: gateway, want: at(ownHost)},
		"unreachable":          {source: gateway, want: "perhaps " + gateway + ":7412"},
		"sidecar, unreachable": {source: sidecar, want: "perhaps " + ownHost + ":7412"},
		"only the client port has a wildcard": {
			source: sidecar, leadsBack: ownHost, want: at(ownHost),
			edit: func(h *transport.Hello) { h.Address = ownHost + ":7412" },
		},
		"a loopback client port": {
			source: sidecar, leadsBack: ownHost, want: ownHost + ":7412 ",
			edit: func(h *transport.Hello) { h.Client = "127.0.0.1:7411" },
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := wildcardHello(2)
				if c.edit != nil {
					c.edit(&h)
				}
				caller, member := callerAndMember(t, h, c.source)
				member.routes[c.leadsToClone] = newMachine(t, wildcardHello(3), gateway, gateway)
				for host := range strings.FieldsSeq(c.leadsBack) {
					member.routes[host] = caller
				}
				require.Equal(t, c.want, caller.seenAs(t))
				dials := member.dials.Load()
				require.Equal(t, c.want, caller.seenAs(t))
				require.Equal(t, dials, member.dials.Load(), "the result is kept")
			})
		})
	}
}

func TestASlowCallBackServesTheNextHandshake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		caller, member := callerAndMember(t, wildcardHello(2), sidecar)
		member.routes[ownHost] = caller
		member.delay = time.Second
		began := time.Now()
		require.Contains(t, caller.seenAs(t), "perhaps")
		require.Less(t, time.Since(began), member.delay/2)
		time.Sleep(2 * member.delay)
		require.Equal(t, ownHost+":7412 "+ownHost+":7411", caller.seenAs(t))
	})
}

func TestHostsFollowTheFieldsOfOlderReleases(t *testing.T) {
	h := wildcardHello(1)
	h.Identity = "identity"
	older := transport.AppendHello(nil, h)
	h.Hosts = ownHost + " 2001:db8::2"
	encoded := transport.AppendHello(nil, h)
	require.Equal(t, older, encoded[:len(older)])
	decoded, err := transport.DecodeHello(encoded)
	require.NoError(t, err)
	require.Equal(t, h, decoded)
	for _, h.Hosts = range []string{"a.name", "0.0.0.0", strings.Repeat("::1 ", 17)} {
		_, err = transport.DecodeHello(transport.AppendHello(nil, h))
		require.ErrorIs(t, err, transport.ErrHello)
	}
}

func TestACallerWhoseConnectionHasNoLocalAddressIsAccepted(t *testing.T) {
	for _, local := range []string{"0.0.0.0", "::"} { // An SSH tunnel reports such an address.
		synctest.Test(t, func(t *testing.T) {
			_, member := callerAndMember(t, wildcardHello(2), gateway)
			caller := newMachine(t, wildcardHello(3), local, gateway)
			caller.routes[thisHost] = member
			require.Equal(t, gateway+":7412 "+gateway+":7411", caller.seenAs(t))
		})
	}
}

func TestAListedLinkLocalAddressIsNotCalled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const linkLocal = "fe80::2"
		_, member := callerAndMember(t, wildcardHello(2), sidecar)
		caller := newMachine(t, wildcardHello(3), linkLocal, sidecar)
		caller.routes[thisHost] = member
		member.routes[linkLocal] = caller
		require.NotContains(t, caller.seenAs(t), linkLocal)
	})
}
