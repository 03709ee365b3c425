package transport_test

import (
	"bytes"
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/node/transport"
)

func sampleHello() transport.Hello {
	return transport.Hello{
		Protocol:    transport.Range{Min: 12, Max: 13},
		Format:      transport.Range{Min: 3, Max: 4},
		Cluster:     [16]byte{5, 6},
		ClusterName: "cluster",
		Node:        "node",
		Directory:   [16]byte{7, 8},
		To:          "to",
		Class:       transport.Image,
		Address:     "h:1",
		Newcomer:    true,
		Client:      "c:2",
	}
}

// TestHelloBytes pins the encoding that docs/internals/format.md draws.
func TestHelloBytes(t *testing.T) {
	want := []byte{12, 0, 0, 0, 13, 0, 0, 0, 3, 0, 0, 0, 4, 0, 0, 0}
	want = append(want, 5, 6, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0)
	want = append(want, 7, 8, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0)
	want = append(want, 3)
	want = append(want, "\x04node\x02to\x07cluster\x03h:1\x01"...)
	want = append(want, "\x03c:2"...)
	want = append(want, make([]byte, 9+48)...)
	b := transport.AppendHello(nil, sampleHello())
	require.Equal(t, want, b)
	got, err := transport.DecodeHello(append(b, "\x00\x00\x00\x00what a later version adds"...))
	require.NoError(t, err)
	require.Equal(t, sampleHello(), got)
	for n := range want {
		_, err := transport.DecodeHello(want[:n])
		require.ErrorIs(t, err, transport.ErrHello, "%d bytes", n)
	}
}

func FuzzHello(f *testing.F) {
	f.Add(transport.AppendHello(nil, sampleHello()))
	f.Add(transport.AppendHello(nil, transport.Hello{}))
	f.Add(bytes.Repeat([]byte{0xff}, 100))
	f.Fuzz(func(t *testing.T, b []byte) {
		h, err := transport.DecodeHello(b)
		if err != nil {
			require.ErrorIs(t, err, transport.ErrHello)
			return
		}
		again, err := transport.DecodeHello(transport.AppendHello(nil, h))
		require.NoError(t, err)
		require.Equal(t, h, again)
	})
}

// ends is a connection of which only the ends are asked for.
type ends struct {
	net.Conn
	local, remote string
}

func (e ends) LocalAddr() net.Addr  { return &net.TCPAddr{IP: net.ParseIP(e.local), Port: 1} }
func (e ends) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.ParseIP(e.remote), Port: 2} }

// TestAddressesAsTheyLeadFromHere: what a node says of every interface, or of its own machine,
// means something else on another one.
func TestAddressesAsTheyLeadFromHere(t *testing.T) {
	away, here := ends{local: "10.0.0.1", remote: "10.0.0.2"}, ends{local: "10.0.0.1", remote: "10.0.0.1"}
	for _, c := range []struct {
		said string
		conn ends
		want string
	}{
		{"host-b:7411", away, "host-b:7411"},
		{"0.0.0.0:7411", away, "10.0.0.2:7411"},
		{"[::]:7411", away, "10.0.0.2:7411"},
		{":7411", away, "10.0.0.2:7411"},
		{"127.0.0.1:7411", away, ""},
		{"[::1]:7411", away, ""},
		{"localhost:7411", away, ""},
		{"127.0.0.1:7411", here, "127.0.0.1:7411"},
		{"localhost:7411", ends{local: "127.0.0.1", remote: "127.0.0.1"}, "localhost:7411"},
		{"", away, ""},
	} {
		h := sampleHello()
		h.Address, h.Client = c.said, c.said
		got, err := transport.ReadHello(transport.AppendHello(nil, h), c.conn)
		require.NoError(t, err)
		require.Equal(t, []string{c.want, c.want}, []string{got.Address, got.Client}, "%+v", c)
	}
}

func TestRanges(t *testing.T) {
	r := func(from, to uint32) transport.Range { return transport.Range{Min: from, Max: to} }
	require.True(t, r(1, 2).Overlaps(r(2, 3)))
	require.True(t, r(2, 3).Overlaps(r(1, 2)))
	require.True(t, r(1, 9).Overlaps(r(5, 5)))
	require.False(t, r(1, 2).Overlaps(r(3, 4)))
	require.False(t, r(3, 4).Overlaps(r(1, 2)))
	require.Equal(t, "3", r(3, 3).String())
	require.Equal(t, "3 to 4", r(3, 4).String())
	require.Equal(t, "control bulk image class(7)",
		transport.Control.String()+" "+transport.Bulk.String()+" "+transport.Image.String()+" "+transport.Class(7).String())
}
