package clients

import (
	"context"
	"log/slog"
	"net"
	"net/url"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/embed"

	"github.com/ledgerkv/ledgerkv/internal/harness/testproc"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/etcd"
)

// patience bounds every wait of the tests.
const patience = 2 * time.Minute

func testContext(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	t.Cleanup(cancel)
	return ctx
}

// serve opens a single-node store with an etcd port, and returns its address.
func serve(t *testing.T) string {
	t.Helper()
	_, address := open(t)
	return address
}

func open(t *testing.T) (*kv.Store, string) {
	t.Helper()
	store := openStore(t, kv.Options{})
	return store, listen(t, etcd.Options{Store: store})
}

var silent = slog.New(slog.DiscardHandler)

func openStore(t *testing.T, opts kv.Options) *kv.Store {
	t.Helper()
	opts.Dir, opts.Logger = t.TempDir(), silent
	store, err := kv.Open(opts)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, store.Close()) })
	return store
}

// listen starts a server, and returns its address.
func listen(t *testing.T, opts etcd.Options) string {
	t.Helper()
	opts.Logger = silent
	door, err := etcd.New(opts)
	require.NoError(t, err)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	served := make(chan error, 1)
	go func() { served <- door.Serve(l) }()
	t.Cleanup(func() {
		require.NoError(t, door.Close())
		require.NoError(t, <-served)
	})
	return l.Addr().String()
}

// original starts a real etcd, and returns its address.
func original(t *testing.T) string {
	t.Helper()
	free := func() url.URL { return url.URL{Scheme: "http", Host: testproc.Address(t)} }
	c := embed.NewConfig()
	c.QuotaBackendBytes = 256 << 20 // by default it maps 10 GiB, more than a mutant's trial may
	c.Dir, c.LogLevel, c.LogOutputs = t.TempDir(), "panic", []string{"/dev/null"}
	client, peer := free(), free()
	c.ListenClientUrls, c.AdvertiseClientUrls = []url.URL{client}, []url.URL{client}
	c.ListenPeerUrls, c.AdvertisePeerUrls = []url.URL{peer}, []url.URL{peer}
	c.InitialCluster = c.InitialClusterFromName(c.Name)
	e, err := embed.StartEtcd(c)
	require.NoError(t, err)
	t.Cleanup(e.Close)
	select {
	case <-e.Server.ReadyNotify():
	case <-time.After(patience):
		t.Fatal("etcd does not start")
	}
	return client.Host
}

func dial(t *testing.T, addresses ...string) *clientv3.Client {
	t.Helper()
	c, err := clientv3.New(clientv3.Config{Endpoints: addresses, DialTimeout: patience})
	require.NoError(t, err)
	t.Cleanup(func() { c.Close() })
	return c
}
