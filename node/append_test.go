package node_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/clustertest"
	"github.com/ledgerkv/ledgerkv/node"
)

// TestAppendsByEveryLevel: through any replica, one by one and together.
func TestAppendsByEveryLevel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, logGroup())
		c.StartAll()
		ctx := clustertest.Context(t)
		leader, err := c.leader("log").WaitReady(ctx)
		require.NoError(t, err)
		bodies := [][]byte{[]byte("a"), []byte("b"), []byte("c")}
		for id, n := range c.nodes() {
			g := n.Group("log")
			require.NoError(t, n.WaitAdmitted(ctx))
			for _, ack := range []node.Ack{node.AckQuorum, node.AckLeader, node.AckAll} {
				o := node.AppendOptions{Ack: ack, Forward: true}
				at, err := g.Append(ctx, o, []byte("x"))
				require.NoError(t, err)
				batch, err := g.Append(ctx, o, bodies...)
				require.NoError(t, err)
				all := []node.Proposed{batch.Entry(0), batch.Entry(1), batch.Entry(2)}
				require.Equal(t, []node.Ack{ack, ack}, []node.Ack{at.Ack, all[2].Ack}, "through %s", id)
				require.NoError(t, g.WaitApplied(ctx, all[2].Index))
				for i, want := range append([][]byte{[]byte("x")}, bodies...) {
					said := append([]node.Proposed{at.Proposed}, all...)[i]
					record, err := g.Record(at.Index + node.Index(i))
					require.NoError(t, err)
					require.Equal(t, fmt.Sprint(said.Index, said.Position, string(want)),
						fmt.Sprint(record.ID.Index, record.Position, string(record.Body)))
				}
			}
		}
		require.Equal(t, leader.Leader, c.leader("log").Role().Leader)
	})
}

func TestAFollowerSaysWhyItCannotServeAMachine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, storeGroup())
		c.StartAll()
		name := storeGroup().Name
		leader := c.leader(name)
		require.ErrorIs(t, leader.Trim(t.Context(), 1), node.ErrLogOnly)
		for id, n := range c.nodes() {
			if id != leader.Role().Leader {
				_, err := n.Groups()[0].Append(clustertest.Context(t), node.AppendOptions{Forward: true},
					[]byte("entry"))
				require.ErrorIs(t, err, node.ErrNotLeader)
				require.ErrorContains(t, err, "statemachine.ResultCodec")
			}
		}
	})
}

func TestARefusedAppendWritesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, leader := ledByFirst(t, 3)
		ctx, body, before := clustertest.Context(t), []byte("x"), leader.Ledger().Last()
		cancelled, cancel := context.WithCancel(ctx)
		cancel()

		_, err := leader.Append(cancelled, node.AppendOptions{}, body)
		require.Equal(t, context.Canceled, err)
		_, err = leader.Append(ctx, node.AppendOptions{})
		require.ErrorContains(t, err, "expected one entry or more")
		_, err = leader.Append(ctx, node.AppendOptions{Ack: 3}, body)
		require.ErrorContains(t, err, "expected an acknowledgement")
		_, err = leader.Append(ctx, node.AppendOptions{}, body, make([]byte, leader.MaxBody()+1))
		require.ErrorIs(t, err, node.ErrTooLarge)
		_, err = c.node("n2").Group("log").Append(ctx, node.AppendOptions{}, body)
		require.ErrorIs(t, err, node.ErrNotLeader)

		synctest.Wait()
		require.Equal(t, before, leader.Ledger().Last())
	})
}

func TestAnUncertainAppendEndsItsSequenceAndMayStillCommit(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, g := ledByFirst(t, 3)
		c.Stop("n3")
		c.Network.Cut("n2", "n1") // n2 gets the entry, so any later leader has it.
		index := g.Committed() + 1
		s := g.NewSequence(node.AppendOptions{})
		receipt, err := s.Append(t.Context(), []byte("kept"))
		require.NoError(t, err)
		clustertest.RequireUncertainSoon(t, clustertest.OutcomeLimit,
			map[string]func(context.Context) error{"append": receipt.Wait})

		c.Network.HealAll()
		c.Propose("log", "later")
		c.CaughtUp("log")
		record, err := g.Record(index)
		require.NoError(t, err)
		require.Equal(t, "kept", string(record.Body))
		_, err = s.Append(t.Context(), []byte("next"))
		require.ErrorIs(t, err, node.ErrSequenceBroken)
	})
}

func TestBodyOverTheLimitIsRefused(t *testing.T) {
	c := newCluster(t, 1, logGroup())
	c.StartAll()
	g := c.leader("log")
	_, err := g.Append(clustertest.Context(t), node.AppendOptions{}, make([]byte, g.MaxBody()+1))
	require.ErrorIs(t, err, node.ErrTooLarge)
	_, err = g.Append(clustertest.Context(t), node.AppendOptions{}, make([]byte, g.MaxBody()))
	require.NoError(t, err)
}

func TestAReceiptOfASequenceIsCompleteAfterWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, g := ledByFirst(t, 3)
		ctx, before := clustertest.Context(t), g.Committed()
		receipt, err := g.NewSequence(node.AppendOptions{}).Append(ctx, []byte("a"), []byte("b"))
		require.NoError(t, err)
		require.NoError(t, receipt.Wait(ctx))
		require.Equal(t, before+2, receipt.Index)
		require.Equal(t, before+1, receipt.Entry(0).Index)
		require.Equal(t, receipt.Proposed, receipt.Entry(1))
	})
}

func TestAnAsynchronousAppendIsPolledWithoutBlocking(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, g := ledByFirst(t, 3)
		ctx, before := clustertest.Context(t), g.Committed()
		receipt, err := g.Append(ctx, node.AppendOptions{Async: true}, []byte("a"))
		require.NoError(t, err)
		require.NoError(t, g.WaitApplied(ctx, before+1))
		synctest.Wait()
		out, known, err := receipt.Pending.Poll()
		require.NoError(t, err)
		require.True(t, known)
		require.Equal(t, before+1, out.Index)

		receipt, err = g.Append(ctx, node.AppendOptions{}, []byte("b"))
		require.NoError(t, err)
		require.Nil(t, receipt.Pending)
	})
}

func TestAReceiptThatAProgramHasMadeKeepsItsEntry(t *testing.T) {
	receipt := node.Receipt{Proposed: node.Proposed{Index: 7}}
	require.NoError(t, receipt.Wait(t.Context()))
	require.EqualValues(t, 7, receipt.Entry(0).Index)
}
