package joining_test

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/node/clustertest"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/secure"
)

// These tests are not parallel. Their TLS handshakes have deadlines in real time, and the tests in virtual time would
// take most of a slow processor.

// switchedName resolves every name to one address.
type switchedName struct {
	*transport.TCP
	target func() string
}

func (t switchedName) Resolve(context.Context, string) ([]string, error) {
	return []string{t.target()}, nil
}

// openWithOwnSecret opens a node whose seed leads to itself until it has a cluster, and then to next, if that is set.
func openWithOwnSecret(t *testing.T, seed string, next *instance.Node) *instance.Node {
	id, err := secure.Load(secure.Options{Secret: rand.Text() + rand.Text()})
	require.NoError(t, err)
	id, err = id.ForNode("n1")
	require.NoError(t, err)
	tcp, err := transport.NewTCP(transport.TCPOptions{Address: "127.0.0.1:0", TLS: id})
	require.NoError(t, err)
	var n *instance.Node
	target := func() string {
		if next != nil && n.Joining() == nil {
			return next.Addr()
		}
		return tcp.Addr()
	}
	n, err = instance.Open(config.Options{
		Dir: "data", FS: disk.New(1), ID: "n1", Seeds: []string{seed}, Voters: 1, AllowJoin: true,
		Transport: switchedName{tcp, target}, Logger: slog.New(slog.DiscardHandler),
	})
	require.NoError(t, err)
	t.Cleanup(func() { _ = n.Close() })
	_, err = n.OpenGroup(config.GroupOptions{ID: 1, Name: "log", SegmentSize: 1 << 16})
	require.NoError(t, err)
	return n
}

func awaitText(t *testing.T, want string, get func() any) {
	t.Helper()
	require.Eventually(t, func() bool { return strings.Contains(fmt.Sprint(get()), want) },
		30*time.Second, 10*time.Millisecond, want)
}

func TestANodeWithAnotherSecretWaitsWhileItsClusterCalls(t *testing.T) {
	green := openWithOwnSecret(t, serviceName, nil)
	blue := openWithOwnSecret(t, serviceName, green)
	blue.StartJoin()
	awaitText(t, "keep this cluster running", func() any { return blue.Cluster().Conflicts })
	awaitText(t, "has another secret", func() any { return green.Cluster().Conflicts })
	green.StartJoin()
	awaitText(t, "has another secret", func() any { return green.Joining() })
	require.Nil(t, green.Lineage())
	require.NoError(t, blue.Close())
	require.NoError(t, green.WaitJoined(clustertest.Context(t)))
}

func TestStrangersDoNotDelayABootstrap(t *testing.T) {
	n := openWithOwnSecret(t, serviceName, nil)
	other := openWithOwnSecret(t, "billing.internal:7412", n)
	other.StartJoin()
	awaitText(t, n.Addr(), func() any { return other.Cluster().Conflicts })
	_, err := tls.Dial("tcp", n.Addr(), &tls.Config{NextProtos: []string{"h2", "http/1.1"}})
	require.Error(t, err)
	n.StartJoin()
	require.NoError(t, n.WaitJoined(clustertest.Context(t)))
	require.Empty(t, n.Cluster().Conflicts)
}
