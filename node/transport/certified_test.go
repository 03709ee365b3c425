package transport_test

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/wire"
	"github.com/ledgerkv/ledgerkv/internal/harness/transporttest"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/secure"
)

// identity loads a certificate. ca holds the authorities that it accepts.
func identity(t *testing.T, ca []byte, p secure.Pair, err error) *secure.Identity {
	require.NoError(t, err)
	dir := t.TempDir()
	o := secure.Options{Cert: filepath.Join(dir, "crt"), Key: filepath.Join(dir, "key"), CA: filepath.Join(dir, "ca.crt")}
	for path, text := range map[string][]byte{o.Cert: p.Cert, o.Key: p.Key, o.CA: ca} {
		require.NoError(t, os.WriteFile(path, text, 0o600))
	}
	id, err := secure.Load(o)
	require.NoError(t, err)
	return id
}

func TestTCPWithCertificatesConforms(t *testing.T) {
	t.Parallel()
	kit, pair, err := secure.NewAuthority("kit", 24*time.Hour)
	require.NoError(t, err)
	p, err := kit.Node("n1", []string{"n2", "n3"}, time.Hour)
	id := identity(t, pair.Cert, p, err)
	transporttest.Run(t, tcpFabric(func(o *transport.TCPOptions) { o.TLS = id }))
}

// TestOnlyNodesOfTheClusterAreAdmitted, where the same authorities are accepted for other clusters
// and for clients.
func TestOnlyNodesOfTheClusterAreAdmitted(t *testing.T) {
	t.Parallel()
	kit, kitPair, err := secure.NewAuthority("kit", 24*time.Hour)
	require.NoError(t, err)
	other, otherPair, err := secure.NewAuthority("other", 24*time.Hour)
	require.NoError(t, err)
	load := func(p secure.Pair, err error) *secure.Identity {
		return identity(t, slices.Concat(kitPair.Cert, otherPair.Cert), p, err)
	}
	n1 := load(kit.Node("n1", nil, time.Hour))
	b := transporttest.NewBench(t, tcpFabric(func(o *transport.TCPOptions) { o.TLS = n1 })(t))
	node := b.Start("n1")
	for _, c := range []struct {
		name    string
		id      *secure.Identity
		cluster string // as the caller says
		fine    bool
	}{
		{"a node", load(kit.Node("n2", nil, time.Hour)), "kit", true},
		{"a node of another name", load(kit.Node("n3", nil, time.Hour)), "kit", false},
		{"a node of another cluster", load(other.Node("n2", nil, time.Hour)), "kit", false},
		{"a node of another cluster that names it", load(other.Node("n2", nil, time.Hour)), "other", false},
		{"a client that is called as a node", load(kit.Client("n2", time.Hour)), "kit", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			conn, err := c.id.DialPeer(t.Context(), node.Addr())
			require.NoError(t, err)
			defer conn.Close()
			require.NoError(t, conn.SetDeadline(time.Now().Add(time.Minute)))
			s := &stranger{t: t, Conn: conn, reader: wire.NewReader(conn, wire.Limits{})}
			h := b.Hello("n2")
			h.To, h.Class, h.ClusterName = "n1", transport.Control, c.cluster
			s.send(transport.KindHello, true, transport.AppendHello(nil, h), nil)
			f, err := s.reader.Next()
			require.Equal(t, c.fine, err == nil && f.Kind == transport.KindWelcome, "%v %s", err, f.Head)
		})
	}
}

// TestAPeerWithoutTLSIsToldWhy: its operator reads its log alone.
func TestAPeerWithoutTLSIsToldWhy(t *testing.T) {
	t.Parallel()
	kit, pair, err := secure.NewAuthority("kit", 24*time.Hour)
	require.NoError(t, err)
	p, err := kit.Node("n1", nil, time.Hour)
	id := identity(t, pair.Cert, p, err)
	b := transporttest.NewBench(t, tcpFabric(func(o *transport.TCPOptions) { o.TLS = id })(t))
	s := callNode(t, b.Start("n1"))
	s.send(transport.KindHello, true, transport.AppendHello(nil, b.Hello("n2")), nil)
	f, err := s.reader.Next()
	require.NoError(t, err)
	require.Equal(t, transport.KindRefuse, f.Kind)
	require.Equal(t, "this port accepts only TLS connections", string(f.Head))
}
