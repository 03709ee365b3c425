package server_test

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/serve/overview"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/server"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/secure"
)

// authority makes certificates for a test.
type authority struct {
	*secure.Authority
	t    *testing.T
	cert []byte
}

func newAuthority(t *testing.T) *authority {
	t.Helper()
	a, pair, err := secure.NewAuthority("test", 24*time.Hour)
	require.NoError(t, err)
	return &authority{a, t, pair.Cert}
}

// node returns the identity of a node on this machine.
func (a *authority) node(id string) *secure.Identity {
	a.t.Helper()
	p, err := a.Node(id, []string{"127.0.0.1"}, 14*time.Minute) // It has been valid for an hour.
	require.NoError(a.t, err)
	dir := a.t.TempDir()
	files := secure.Options{Cert: filepath.Join(dir, "crt"), Key: filepath.Join(dir, "key"), CA: filepath.Join(dir, "ca")}
	for path, text := range map[string][]byte{files.Cert: p.Cert, files.Key: p.Key, files.CA: a.cert} {
		require.NoError(a.t, os.WriteFile(path, text, 0o600))
	}
	identity, err := secure.Load(files)
	require.NoError(a.t, err)
	return identity
}

// TestCertificatesOfAStore: what secures an embedded store's node secures its ports, too.
func TestCertificatesOfAStore(t *testing.T) {
	t.Parallel()
	c := &testCluster{t: t}
	id := newAuthority(t).node("n1")
	ports := server.PortOptions{Client: "127.0.0.1:0", Admin: "127.0.0.1:0",
		AdminAccess: server.AdminAccess{Metrics: server.AccessOpen}}
	store, err := kv.Open(kv.Options{Dir: t.TempDir(), Cluster: "test", Logger: silent, Listen: "127.0.0.1:0",
		NodeOptions: node.Options{TLS: id}, Frontends: []kv.Frontend{server.Frontend(ports)}})
	require.NoError(t, err)
	defer store.Close()
	address, peer := store.Host().Addr("client"), store.Host().Node().Addr()
	_, err = rpc.Dial(c.context(), address, rpc.ConnOptions{})
	require.ErrorContains(t, err, "this port accepts only TLS connections")
	conn, err := rpc.Dial(c.context(), address, rpc.ConnOptions{Cluster: "test", Dial: id.Dial})
	require.NoError(t, err)
	defer conn.Close()
	status := call[rpc.NodeStatus](c, &testNode{conn: conn}, "", rpc.VerbStatus, &rpc.Empty{})
	require.Contains(t, status.Warning, "the node has a certificate that expires in ")
	require.Empty(t, status.Unready)

	for _, port := range []string{peer, status.Admin} {
		conn, err := net.Dial("tcp", port)
		require.NoError(t, err)
		defer conn.Close()
		_, err = io.WriteString(conn, "GET / HTTP/1.1\r\n\r\n")
		require.NoError(t, err)
		_, err = io.Copy(io.Discard, conn)
		require.NoError(t, err)
	}
	_, text := get(t, &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
		DisableKeepAlives: true}}, "https://"+status.Admin+"/metrics", "")
	for _, port := range []string{"client", "peer", "admin"} {
		require.Contains(t, text, fmt.Sprintf("ledgerkv_port_refusals_total{port=%q} 1\n", port), "who speaks without TLS")
	}
}

func TestAClientWithoutTLSStopsFollowingAndWatching(t *testing.T) {
	t.Parallel()
	store, err := kv.Open(kv.Options{Dir: t.TempDir(), Cluster: "test", Logger: silent,
		NodeOptions: node.Options{TLS: newAuthority(t).node("n1")},
		Frontends:   []kv.Frontend{server.Frontend(server.PortOptions{Client: "127.0.0.1:0"})}})
	require.NoError(t, err)
	defer store.Close()
	c, err := client.Open(client.Options{Endpoints: []string{store.Host().Addr("client")}})
	require.NoError(t, err)
	defer c.Close()
	ctx := (&testCluster{t: t}).context()
	var followErr, watchErr error
	for _, followErr = range c.Log("kv").Records(ctx, client.FollowOptions{From: 1}) {
		break
	}
	for _, watchErr = range c.Watch(ctx, client.WatchOptions{Prefix: []byte("a"), Revision: 1}) {
		break
	}
	require.ErrorIs(t, followErr, client.ErrDenied)
	require.ErrorIs(t, watchErr, client.ErrDenied)
}

// TestTheClusterPageAsksOnlyTheNodeThatItMeans: another one of the cluster at its address, with its
// status even, is not taken for it.
func TestTheClusterPageAsksOnlyTheNodeThatItMeans(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	serve := func(id string) server.Member {
		port := rpc.NewServer(rpc.ServerOptions{Cluster: "test", Node: "n2", Handler: &statusNode{ID: "n2"}})
		l, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		secured := a.node(id).Listener(l, secure.ForClients, nil)
		go func() { _ = port.Serve(secured) }()
		t.Cleanup(func() { port.Close() })
		return server.Member{ID: "n2", Client: l.Addr().String()}
	}
	for id, state := range map[string]string{"n2": overview.StateReady, "n3": overview.StateAway} {
		s, err := server.New(server.Opening(server.Options{Cluster: "test",
			Members: []server.Member{{ID: "n1"}, serve(id)},
			TLS:     a.node("n1"), Logger: silent, AdminAccess: server.AdminAccess{Status: server.AccessOpen}}))
		require.NoError(t, err)
		t.Cleanup(func() { s.Close() })
		n2 := clusterOf(t, &testNode{id: "n1", server: s}, allAnswered).Nodes[1]
		require.Equal(t, state, n2.State, n2.Error)
		if id != "n2" {
			require.Contains(t, n2.Error, "expected a certificate for the node n2, found one for ")
		}
	}
}
