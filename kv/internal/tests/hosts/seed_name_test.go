package hosts_test

import (
	"context"
	"log/slog"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/node/transport"
)

// namedTransport resolves every seed to the same addresses.
type namedTransport struct {
	*transport.TCP
	addresses []string
}

func (t namedTransport) Resolve(context.Context, string) ([]string, error) { return t.addresses, nil }

// openBehindOneName opens three empty replicas with identical options, which listen on all interfaces.
func openBehindOneName(t *testing.T, storage archive.Storage) (stores []*kv.Store) {
	var transports []*transport.TCP
	var addresses []string
	for range 3 {
		tcp, err := transport.NewTCP(transport.TCPOptions{Address: ":0", Insecure: true})
		require.NoError(t, err)
		_, port, _ := net.SplitHostPort(tcp.Addr())
		transports = append(transports, tcp)
		addresses = append(addresses, "127.0.0.1:"+port)
	}
	for _, tcp := range transports {
		s, err := kv.Open(kv.Options{
			Dir: t.TempDir(), Seeds: []string{"orders.internal:7412"}, Voters: 3, AllowJoin: true,
			BootstrapWait: time.Second,
			Logger:        slog.New(slog.DiscardHandler),
			NodeOptions:   node.Options{Transport: namedTransport{tcp, addresses}, Client: ":7411"},
			Archive:       kv.ArchiveOptions{Storage: storage, RestoreIfEmpty: true, Interval: time.Second},
		})
		require.NoError(t, err)
		t.Cleanup(func() { _ = s.Close() })
		stores = append(stores, s)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for _, s := range stores {
		require.NoError(t, s.Host().WaitJoined(ctx))
	}
	return stores
}

func TestReplicasWithNewNamesRestoreThroughOneSeedName(t *testing.T) {
	t.Parallel()
	storage := archive.Dir(t.TempDir())
	old := openBehindOneName(t, storage)
	n := old[0].Host().Node()
	for _, member := range n.Cluster().Nodes {
		require.Equal(t, "127.0.0.1:7411", bridge.Node(n).ClientOf(member.ID))
	}
	require.Eventually(t, func() bool {
		_, err := archive.New(storage, archive.Options{}).Open(t.Context())
		return err == nil
	}, time.Minute, 50*time.Millisecond)
	lost := n.Lineage()[0]
	for _, s := range old {
		require.NoError(t, s.Close())
	}
	for _, s := range openBehindOneName(t, storage) {
		require.NotEqual(t, n.ID(), s.Host().Node().ID())
		require.Equal(t, []string{lost}, s.Host().Node().Lineage()[1:])
	}
}
