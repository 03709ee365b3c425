package conformance_test

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/secure"
)

func TestHandlesSendNothingToAServerWhoseCertificateNamesNoMember(t *testing.T) {
	identity, err := secure.Load(secure.Options{Secret: "Zk3vQ8pLr1XwT7uYb2NcH5dJm9AeG4sKo6fVi0RxWqE="})
	require.NoError(t, err)
	ofNode := func(name string) *secure.Identity {
		own, err := identity.ForNode(name)
		require.NoError(t, err)
		return own
	}
	plain, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	stranger := ofNode("n9").Listener(plain, secure.ForClients, nil)
	var serving sync.WaitGroup
	defer serving.Wait()
	defer stranger.Close()

	ctx, cancel := context.WithCancel(within(t, time.Minute))
	defer cancel()
	var handshakes, received atomic.Int64
	serving.Go(func() {
		for {
			conn, err := stranger.Accept()
			if err != nil {
				return
			}
			n, _ := conn.Read(make([]byte, 1))
			received.Add(int64(n))
			// A second connection shows that the handle has dealt with the first.
			if conn.(*secure.Conn).State() != nil && handshakes.Add(1) == 2 {
				cancel()
			}
			_ = conn.Close()
		}
	})
	hosts := openSecurePair(t, ofNode, func(o *kv.HostOptions) {
		if o.Node.ID == "n1" {
			o.Node.Client = stranger.Addr().String()
		}
	})
	_, err = hosts[0].CreateGroup(ctx, kv.NewGroup{Name: tenant, Nodes: []string{"n1"}})
	require.NoError(t, err)

	_, err = hosts[1].DB(tenant).Get(ctx, []byte("count"))
	require.Zero(t, received.Load())
	require.ErrorContains(t, err, "its certificate names no node of this cluster")
}
