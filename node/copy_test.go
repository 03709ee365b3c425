package node_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// longLog is a log group of three whose 60 entries fill several segments, led by n1. Little of it
// is in memory.
func longLog(t *testing.T) (*testCluster, []node.Proposed) {
	g := logGroup()
	g.TailBytes = 1
	c := newTestCluster(t, 3, g)
	c.startAll()
	require.NoError(t, c.leader("log").Transfer(testContext(t), "n1"))
	var entries []node.Proposed
	for i := range 60 {
		entries = append(entries, c.propose("log", strings.Repeat(fmt.Sprintf("%04d", i), 2500)))
	}
	c.caughtUp("log")
	return c, entries
}

func TestAFollowerCopiesTheLogFromAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, entries := longLog(t)
		g, ctx := c.nodes["n2"].Group("log"), testContext(t)
		start, err := g.Ledger().TipBefore(0)
		require.NoError(t, err)
		tip := start
		for more := true; more; {
			var records []ledger.Record
			records, tip, err = g.CopyLog(ctx, "n3", tip, 25_000)
			require.NoError(t, err)
			size := 0
			for _, r := range records {
				own, err := g.Record(r.ID.Index)
				require.NoError(t, err)
				require.Equal(t, own.Raw, r.Raw)
				size += len(r.Raw)
			}
			require.LessOrEqual(t, size, 25_000)
			more = len(records) > 0
		}
		require.Equal(t, g.Ledger().Tip(), tip)

		other := start
		other.Checksum++
		_, _, err = g.CopyLog(ctx, "n3", other, 1)
		require.ErrorIs(t, err, ledger.ErrMismatch, "the records of another log")
		other = start
		other.ID = raft.EntryID{Index: 5, Term: 99}
		_, _, err = g.CopyLog(ctx, "n3", other, 1)
		require.ErrorContains(t, err, "not in the log")
		_, _, err = g.CopyLog(ctx, "n9", start, 1)
		require.ErrorContains(t, err, "not connected")

		require.NoError(t, g.Trim(ctx, entries[40].Index))
		time.Sleep(time.Second)
		var trimmed *ledger.CompactedError
		_, _, err = g.CopyLog(ctx, "n3", start, 1)
		require.ErrorAs(t, err, &trimmed)
		require.Equal(t, g.Ledger().BaseID().Index+1, trimmed.FirstIndex)
	})
}

func TestOnlyCommittedEntriesAreCopied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 5, logGroup())
		c.startAll()
		require.NoError(t, c.leader("log").Transfer(testContext(t), "n1"))
		c.propose("log", "committed")
		c.caughtUp("log")
		for _, id := range []raft.NodeID{"n3", "n4", "n5"} {
			c.stop(id)
		}
		g := c.nodes["n2"].Group("log")
		tip := g.Ledger().Tip()
		_, err := node.StartAppend(c.nodes["n1"].Group("log"), node.AppendOptions{}, []byte("open"))
		require.NoError(t, err)
		synctest.Wait()
		require.Greater(t, c.nodes["n1"].Group("log").Ledger().Last().Index, tip.ID.Index)
		records, _, err := g.CopyLog(testContext(t), "n1", tip, 1000)
		require.NoError(t, err)
		require.Empty(t, records)
	})
}

// damageLog flips a byte of the log group on a node.
func (c *testCluster) damageLog(id raft.NodeID, pos raft.Position) {
	c.t.Helper()
	before, err := c.nodes[id].Group("log").Ledger().ReadAt(pos, 64)
	require.NoError(c.t, err)
	var search func(name string) bool
	search = func(name string) bool {
		if names, err := c.disks[id].List(name); err == nil {
			for _, child := range names {
				if search(name + "/" + child) {
					return true
				}
			}
			return false
		}
		size, _ := c.disks[id].Stat(name)
		content, _ := c.disks[id].Durable(name, 0, size)
		at := bytes.Index(content, before)
		return at >= 0 && c.disks[id].Flip(name, int64(at)+8, 1) == nil
	}
	require.True(c.t, search("data/groups"))
}

func TestDamagedBytesAreReadFromAnotherMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, entries := longLog(t)
		time.Sleep(5 * time.Second)
		g, pos := c.nodes["n2"].Group("log"), entries[9].Position+raft.RecordHeaderSize+400
		want := []byte(strings.Repeat("0009", 10))
		for _, id := range []raft.NodeID{"n2", "n1"} {
			c.damageLog(id, entries[9].Position)
		}
		got, err := g.ReadAt(testContext(t), pos, len(want))
		require.NoError(t, err)
		require.Equal(t, want, got)
		time.Sleep(5 * time.Second) // The reads have started repairs.

		c.stop("n3")
		for _, id := range []raft.NodeID{"n2", "n1"} {
			c.damageLog(id, entries[9].Position)
		}
		_, err = g.ReadAt(testContext(t), pos, len(want))
		require.ErrorAs(t, err, new(*ledger.CorruptionError))
		require.ErrorContains(t, err, "from n3")
		require.NotErrorIs(t, err, node.ErrUncertain)
	})
}
