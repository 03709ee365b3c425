package transport_test

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/transporttest"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// slowListener accepts pipes from which each read of up to 4 KiB takes a fixed time.
type slowListener struct {
	conns  chan net.Conn
	closed chan struct{}
}

type slowConn struct{ net.Conn }

const readTime = 32 * time.Millisecond // 1 Mbit/s

func (c slowConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b[:min(len(b), 4<<10)])
	time.Sleep(readTime)
	return n, err
}

func (l slowListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return slowConn{conn}, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l slowListener) Close() error {
	close(l.closed)
	return nil
}

func (l slowListener) Addr() net.Addr { return &net.UnixAddr{Name: "pipe", Net: "unix"} }

func TestASlowLinkStaysUpAndIsMeasured(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := transporttest.NewBench(t, transporttest.Fabric{})
		port := slowListener{make(chan net.Conn, len(transport.Classes)), make(chan struct{})}
		unused := slowListener{nil, make(chan struct{})}
		receiver := newTCP(t, transport.TCPOptions{Listen: func(string) (net.Listener, error) { return port, nil }})
		sender := newTCP(t, transport.TCPOptions{
			Listen: func(string) (net.Listener, error) { return unused, nil },
			Dial: func(context.Context, string) (net.Conn, error) {
				near, far := net.Pipe()
				port.conns <- far
				return near, nil
			},
		})
		sent, received := b.Recorder(), b.Recorder()
		require.NoError(t, receiver.Start(b.Hello("n2"), received))
		require.NoError(t, sender.Start(b.Hello("n1"), sent))
		sender.SetPeers(map[raft.NodeID][]string{"n2": {"pipe"}})
		time.Sleep(10*time.Second + time.Second/2)
		require.Equal(t, readTime, sender.RoundTrip("n2"))
		require.Zero(t, sender.Delivered("n2"), "pings are no transfer")

		for _, class := range []transport.Class{transport.Bulk, transport.Image} {
			before := sender.Delivered("n2")
			frame := transport.Frame{Kind: transport.KindImage, Body: [][]byte{make([]byte, 2<<20)}}
			require.NoError(t, sender.Send("n2", class, []transport.Frame{frame}), "it takes 16 s")
			time.Sleep(time.Second)
			require.Len(t, received.Frames("n1", class), 1)
			require.Empty(t, sent.Breaks("n2", class))
			require.InDelta(t, 70, sender.Delivered("n2")-before, 10, "up to five reports a second")
		}
	})
}
