package joining_test

import (
	"context"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/node/transport"
)

// meshConn is a pipe with IP addresses.
type meshConn struct {
	net.Conn
	local, remote string
}

func (c meshConn) LocalAddr() net.Addr { return &siteListener{address: c.local} }

func (c meshConn) RemoteAddr() net.Addr { return &siteListener{address: c.remote} }

// meshListener listens on all interfaces, and sees all connections come from one source.
type meshListener struct {
	net.Listener
	at, source string
}

func (l meshListener) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4zero, Port: 7412} }

func (l meshListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	return meshConn{conn, l.at, l.source}, err
}

// rewriteSources makes the nodes listen on all interfaces, behind something that replaces each caller's address.
func (s *site) rewriteSources(source string) {
	s.edit = func(o *config.Options) {
		at := o.Transport.Addr()
		require.NoError(s.t, o.Transport.Close())
		listen := func(string) (net.Listener, error) {
			l, err := s.listen(at)
			return meshListener{l, at, source + ":1"}, err
		}
		dial := func(ctx context.Context, to string) (net.Conn, error) {
			target := to
			if strings.HasPrefix(to, "127.") {
				target = at
			}
			conn, err := s.dial(ctx, at, target)
			return meshConn{conn, at, to}, err
		}
		tcp, err := transport.NewTCP(transport.TCPOptions{Address: at, Listen: listen, Dial: dial})
		require.NoError(s.t, err)
		o.Transport = siteTransport{tcp, s}
		o.Client = "0.0.0.0:7411"
	}
}

func TestAClusterWorksIfSourcesAreRewritten(t *testing.T) {
	for name, source := range map[string]string{"sidecar": "127.0.0.6", "source NAT": "10.0.0.254"} {
		t.Run(name, func(t *testing.T) {
			onSite(t, 3, func(t *testing.T, s *site) {
				s.rewriteSources(source)
				requireAt := func(hosts map[string]int) {
					s.requireOneCluster()
					time.Sleep(15 * time.Second)
					for name, host := range hosts {
						s.requireAddress(name, ip(host)[0])
						for _, n := range s.nodes {
							require.Equal(t, strings.Replace(ip(host)[0], "7412", "7411", 1),
								n.ClientOf(s.nodes[name].ID()))
						}
					}
				}
				s.startAt(1, 2, 3)
				s.requireOneCluster()
				s.startAt(4)
				requireAt(map[string]int{"d1": 1, "d2": 2, "d3": 3, "d4": 4})
				s.stop("d1", "d2", "d3", "d4")
				moved := map[string]int{"d1": 2, "d2": 1, "d3": 13, "d4": 14}
				for name, host := range moved {
					s.start(name, host)
				}
				requireAt(moved)
			})
		})
	}
}

func TestANodeJoinsOnlyOnceAnAddressLeadsToIt(t *testing.T) {
	onSite(t, 3, func(t *testing.T, s *site) {
		s.rewriteSources("10.0.0.254")
		s.startAt(1, 2, 3)
		s.requireOneCluster()
		s.setDNS(ip(1, 2, 3))
		s.locked(func() { s.forward[ip(4)[0]] = ip(99)[0] })
		s.startAt(4)
		time.Sleep(10 * time.Second)
		require.Len(t, s.nodes["d1"].Cluster().Nodes, 3)
		require.ErrorContains(t, s.nodes["d4"].Joining(), "can't connect to")
		require.NotErrorIs(t, s.nodes["d4"].Joining(), config.ErrJoinRefused)
		s.locked(func() { clear(s.forward) })
		s.requireOneCluster()
		s.requireAddress("d4", ip(4)[0])
	})
}
