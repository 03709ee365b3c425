package monitor

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// bubbleClock follows the virtual time of a synctest bubble.
type bubbleClock struct{}

func (bubbleClock) Monotonic() raft.Monotonic { return raft.Monotonic(time.Now().UnixNano()) }
func (bubbleClock) Wall() int64               { return time.Now().UnixNano() }

func TestRollbackAndLostDirectoryFailTheirChecks(t *testing.T) {
	root := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		network, silent := transport.NewNetwork(), slog.New(slog.DiscardHandler)
		peers := []node.Peer{
			{ID: "n1", Address: "memory:n1"}, {ID: "n2", Address: "memory:n2"}, {ID: "n3", Address: "memory:n3"},
		}
		start := func(id node.NodeID) *instance.Node {
			n, err := instance.Open(bridge.Options(node.Options{Dir: filepath.Join(root, string(id)), ID: id, Peers: peers,
				Transport: network.Transport(id), Clock: bubbleClock{}, Logger: silent}))
			require.NoError(t, err)
			t.Cleanup(func() { _ = n.Close() })
			_, err = n.OpenGroup(bridge.GroupOptions(node.GroupOptions{ID: 1, Name: "log", SegmentSize: 1 << 16}))
			require.NoError(t, err)
			return n
		}
		start("n1")
		n2, n3 := start("n2"), start("n3")
		time.Sleep(5 * time.Second)
		require.NoError(t, n2.Close())
		require.NoError(t, n3.Close())
		require.NoError(t, os.Remove(filepath.Join(root, "n2", "RUNS")))
		n2 = start("n2")
		m := New(Options{ID: "n2", Logger: silent, Groups: []Group{{ID: 1, Name: "log", Group: n2.Group("log")}}})
		defer m.Close()
		m.SetNode(n2)
		time.Sleep(2 * time.Second)
		require.Equal(t, "rollback", m.GroupProblem("log").Name)
		require.Contains(t, m.GroupProblem("log").Text, "it waits for n3")
		require.Empty(t, m.Problems(Unhealthy))
		require.EqualValues(t, 1, rollbacks(m))

		require.NoError(t, os.Remove(filepath.Join(root, "n2", "NODE")))
		time.Sleep(2 * time.Second)
		require.Equal(t, "directory", m.Findings()[0].Name)
		require.NotEmpty(t, m.Problems(NeedsRestart))
	})
}
