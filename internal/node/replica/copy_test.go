package replica

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/nodetest"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// liveCluster is running nodes with one group that n1 leads, in a bubble of testing/synctest.
type liveCluster struct {
	t     *testing.T
	nodes map[raft.NodeID]*wholeNode
}

func newLiveCluster(t *testing.T, size int, g config.GroupOptions) *liveCluster {
	c := &liveCluster{t: t, nodes: map[raft.NodeID]*wholeNode{}}
	var peers []model.Peer
	for i := range size {
		id := raft.NodeID(fmt.Sprint("n", i+1))
		peers = append(peers, model.Peer{ID: id, Address: "memory:" + string(id)})
	}
	network := transport.NewNetwork()
	for i, p := range peers {
		n, err := openNode(config.Options{Dir: "data", ID: p.ID, Peers: peers, Transport: network.Transport(p.ID),
			FS: disk.New(uint64(i)), Clock: nodetest.BubbleClock{}, Logger: slog.New(slog.DiscardHandler)})
		require.NoError(t, err)
		t.Cleanup(func() { n.Close() })
		_, err = n.OpenGroup(g)
		require.NoError(t, err)
		c.nodes[p.ID] = n
	}
	time.Sleep(10 * time.Second) // for an election
	leader := c.group("n1").Role().Leader
	require.NotEqual(t, raft.None, leader)
	require.NoError(t, c.group(leader).Transfer(t.Context(), "n1"))
	synctest.Wait()
	return c
}

func (c *liveCluster) group(id raft.NodeID) *Group { return c.nodes[id].Groups()[0] }

// commit appends an entry, and waits until every node has applied it.
func (c *liveCluster) commit(body string) model.Proposed {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	defer cancel()
	out, err := c.group("n1").Append(ctx, AppendOptions{}, []byte(body))
	require.NoError(c.t, err)
	for id := range c.nodes {
		require.NoError(c.t, c.group(id).WaitApplied(ctx, out.Index))
	}
	return out.Proposed
}

func TestAFollowerCopiesTheLogFromAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		opts := nodetest.Log()
		opts.TailBytes = 1 // Little of the log is in memory.
		c := newLiveCluster(t, 3, opts)
		var entries []model.Proposed
		for i := range 60 { // several segments
			entries = append(entries, c.commit(strings.Repeat(fmt.Sprintf("%04d", i), 2500)))
		}
		g, ctx := c.group("n2"), t.Context()
		start, err := g.Ledger().TipBefore(0)
		require.NoError(t, err)
		tip := start
		for more := true; more; {
			var records []ledger.Record
			records, tip, err = g.copyLog(ctx, "n3", tip, 25_000)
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
		_, _, err = g.copyLog(ctx, "n3", other, 1)
		require.ErrorIs(t, err, ledger.ErrMismatch, "the records of another log")
		other = start
		other.ID = raft.EntryID{Index: 5, Term: 99}
		_, _, err = g.copyLog(ctx, "n3", other, 1)
		require.ErrorContains(t, err, "not in the log")
		_, _, err = g.copyLog(ctx, "n9", start, 1)
		require.ErrorContains(t, err, "not connected")

		require.NoError(t, g.Trim(ctx, entries[40].Index))
		time.Sleep(time.Second)
		var trimmed *ledger.CompactedError
		_, _, err = g.copyLog(ctx, "n3", start, 1)
		require.ErrorAs(t, err, &trimmed)
		require.Equal(t, g.Ledger().BaseID().Index+1, trimmed.FirstIndex)
	})
}

func TestOnlyCommittedEntriesAreCopied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newLiveCluster(t, 5, nodetest.Log())
		c.commit("committed")
		for _, id := range []raft.NodeID{"n3", "n4", "n5"} {
			require.NoError(t, c.nodes[id].Close())
		}
		g := c.group("n2")
		tip := g.Ledger().Tip()
		_, err := startAppend(c.group("n1"), AppendOptions{}, []byte("open"))
		require.NoError(t, err)
		synctest.Wait()
		require.Greater(t, c.group("n1").Ledger().Last().Index, tip.ID.Index)
		records, _, err := g.copyLog(t.Context(), "n1", tip, 1000)
		require.NoError(t, err)
		require.Empty(t, records)
	})
}
