package node_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/node/clustertest"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/node/transport"
)

// TestPeersDoNotChangeMembers: a node that was alone, with what it has committed by itself, does
// not become one of three by its options: its group would go on by itself, and the two others elect
// a leader of theirs.
func TestPeersDoNotChangeMembers(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, storeGroup())
	all := c.Peers
	c.Peers = all[:1]
	c.start("n1")
	c.Propose("kv", "alone")
	c.Stop("n1")

	c.Peers = all
	n, err := node.Open(c.options("n1"))
	require.NoError(t, err)
	_, err = n.OpenGroup(storeGroup())
	var mismatch *node.MembersMismatchError
	require.ErrorAs(t, err, &mismatch)
	require.Equal(t, []node.NodeID{"n1"}, mismatch.Made)
	require.NoError(t, n.Close())

	c.Peers = all[:1]
	c.start("n1")
	c.Propose("kv", "nothing was changed")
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

// TestWhoClosesWaits: a signal handler and a deferred call may both close.
func TestWhoClosesWaits(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1, logGroup())
	n := c.start("n1")
	g := n.Group("log")
	c.Propose("log", "x")
	var both sync.WaitGroup
	for range 2 {
		both.Go(func() {
			if err := n.Close(); err != nil {
				t.Error(err)
			}
			again, err := node.Open(c.options("n1")) // the directory is free
			if err == nil {
				err = again.Close()
			}
			if err != nil && !bytes.Contains([]byte(err.Error()), []byte("in use")) {
				t.Error(err)
			}
		})
	}
	both.Wait()
	role, err := g.AwaitRole(t.Context(), 0)
	require.ErrorIs(t, err, node.ErrClosed)
	require.False(t, role.Ready)
	require.ErrorIs(t, g.Role().Err, node.ErrClosed)
	_, err = g.Record(1)
	require.ErrorIs(t, err, node.ErrClosed)
}

func TestSingleNodeCommitsAndComesBack(t *testing.T) {
	c := newCluster(t, 1, storeGroup(), logGroup())
	c.StartAll()
	for i := range 5 {
		out := c.Propose("kv", fmt.Sprint("a", i))
		require.Equal(t, uint64(i+1), out.Result.Value)
	}
	first := c.Propose("log", "message")
	second := c.Propose("log", "message")
	require.Equal(t, first.Position+node.Position(first.Length), second.Position)
	c.Stop("n1")

	n := c.start("n1")
	c.CaughtUp("kv")
	require.Equal(t, []string{"a0", "a1", "a2", "a3", "a4"}, n.Group("kv").Machine().(*clustertest.Tally).All())
	c.leader("log")
	rec, err := n.Group("log").Record(first.Index)
	require.NoError(t, err)
	require.Equal(t, "message", string(rec.Body))
	_, err = n.Group("log").Record(1000)
	require.ErrorIs(t, err, node.ErrNotCommitted)
}

func TestDirectoryOfAnotherIsRefused(t *testing.T) {
	c := newCluster(t, 1, storeGroup())
	c.StartAll()
	c.Propose("kv", "x")
	_, err := node.Open(c.options("n1"))
	require.ErrorContains(t, err, "in use")
	c.Stop("n1")

	other := c.options("n1")
	other.ID, other.Peers = "n9", nil
	_, err = node.Open(other)
	require.ErrorContains(t, err, "directory of node n1")

	other = c.options("n1")
	other.Cluster = "elsewhere"
	_, err = node.Open(other)
	require.ErrorContains(t, err, "another cluster")
	c.start("n1")
	require.Equal(t, uint64(2), c.Propose("kv", "y").Result.Value)
}

func TestSegmentSizeIsFixed(t *testing.T) {
	c := newCluster(t, 1, storeGroup())
	c.StartAll()
	c.Propose("kv", "x")
	c.Stop("n1")
	n, err := node.Open(c.options("n1"))
	require.NoError(t, err)
	defer n.Close()
	g := storeGroup()
	g.SegmentSize = 1 << 20
	_, err = n.OpenGroup(g)
	require.Error(t, err)
	_, err = n.OpenGroup(storeGroup())
	require.NoError(t, err)
}
