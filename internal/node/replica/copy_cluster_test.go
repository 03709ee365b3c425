package replica_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/clustertest"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// longLog is a log group of three whose 60 entries fill several segments, led by n1. Little of it
// is in memory.
func longLog(t *testing.T) (*clustertest.Cluster, []model.Proposed) {
	g := clustertest.LogGroup()
	g.TailBytes = 1
	c := clustertest.New(t, 3, g)
	c.StartAll()
	require.NoError(t, c.Leader("log").Transfer(clustertest.Context(t), "n1"))
	var entries []model.Proposed
	for i := range 60 {
		entries = append(entries, c.Propose("log", strings.Repeat(fmt.Sprintf("%04d", i), 2500)))
	}
	c.CaughtUp("log")
	return c, entries
}

// damageLog flips a byte of the log group on a node.
func damageLog(c *clustertest.Cluster, id raft.NodeID, pos raft.Position) {
	c.T.Helper()
	before, err := c.Nodes[id].Group("log").Ledger().ReadAt(pos, 64)
	require.NoError(c.T, err)
	var search func(name string) bool
	search = func(name string) bool {
		if names, err := c.Disks[id].List(name); err == nil {
			for _, child := range names {
				if search(name + "/" + child) {
					return true
				}
			}
			return false
		}
		size, _ := c.Disks[id].Stat(name)
		content, _ := c.Disks[id].Durable(name, 0, size)
		at := bytes.Index(content, before)
		return at >= 0 && c.Disks[id].Flip(name, int64(at)+8, 1) == nil
	}
	require.True(c.T, search("data/groups"))
}

func TestDamagedBytesAreReadFromAnotherMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, entries := longLog(t)
		time.Sleep(5 * time.Second)
		g, pos := c.Nodes["n2"].Group("log"), entries[9].Position+raft.RecordHeaderSize+400
		want := []byte(strings.Repeat("0009", 10))
		for _, id := range []raft.NodeID{"n2", "n1"} {
			damageLog(c, id, entries[9].Position)
		}
		got, err := g.ReadAt(clustertest.Context(t), pos, len(want))
		require.NoError(t, err)
		require.Equal(t, want, got)
		time.Sleep(5 * time.Second) // The reads have started repairs.

		c.Stop("n3")
		for _, id := range []raft.NodeID{"n2", "n1"} {
			damageLog(c, id, entries[9].Position)
		}
		_, err = g.ReadAt(clustertest.Context(t), pos, len(want))
		require.ErrorAs(t, err, new(*ledger.CorruptionError))
		require.ErrorContains(t, err, "from n3")
		require.NotErrorIs(t, err, config.ErrUncertain)
	})
}
