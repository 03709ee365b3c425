package node_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"net"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// TestPeersDoNotChangeMembers: a node that was alone, with what it has committed by itself, does
// not become one of three by its options: its group would go on by itself, and the two others elect
// a leader of theirs.
func TestPeersDoNotChangeMembers(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 3, storeGroup())
	all := c.peers
	c.peers = all[:1]
	c.start("n1")
	c.propose("kv", "alone")
	c.stop("n1")

	c.peers = all
	n, err := node.Open(c.options("n1"))
	require.NoError(t, err)
	_, err = n.OpenGroup(storeGroup())
	var mismatch *node.MembersMismatchError
	require.ErrorAs(t, err, &mismatch)
	require.Equal(t, []raft.NodeID{"n1"}, mismatch.Made)
	require.NoError(t, n.Close())

	c.peers = all[:1]
	c.start("n1")
	c.propose("kv", "nothing was changed")
}

// A node on the loopback interface whose peers are elsewhere logs a warning, as the cluster would
// never form.
func TestAddressThatLeadsNowhereIsLogged(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		listen, client, other string
		want                  []string
	}{
		{"127.0.0.1:0", "127.0.0.1:7411", "host-b.invalid:7412", []string{"whom=peers", "whom=clients"}},
		{"127.0.0.1:0", "host-a.invalid:7411", "host-b.invalid:7412", []string{"whom=peers"}},
		{"127.0.0.1:0", "127.0.0.1:7411", "127.0.0.1:7422", nil},
	} {
		var log bytes.Buffer
		tcp, err := transport.NewTCP(transport.TCPOptions{Address: c.listen,
			Dial: func(context.Context, string) (net.Conn, error) { return nil, errors.New("nobody is there") }})
		require.NoError(t, err)
		n, err := node.Open(node.Options{Dir: "data", FS: disk.New(1), Client: c.client, Transport: tcp,
			Peers:  []node.Peer{{ID: "n1", Address: tcp.Addr()}, {ID: "n2", Address: c.other}},
			Logger: slog.New(slog.NewTextHandler(&log, nil))})
		require.NoError(t, err)
		require.NoError(t, n.Close())
		require.Equal(t, len(c.want), strings.Count(log.String(), "that other machines can't reach"), log.String())
		for _, w := range c.want {
			require.Contains(t, log.String(), w)
		}
	}
}
