package node_test

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/node"
)

func TestAppendDescribesEachEntryWithEveryOption(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, leader := ledByFirst(t, 3)
		ctx, follower := testContext(t), c.nodes["n2"].Group("log")
		for _, bodies := range [][][]byte{{[]byte("one")}, {[]byte("a"), make([]byte, 100), nil}} {
			for _, o := range []node.AppendOptions{
				{}, {Ack: node.AckAll}, {Async: true}, {Forward: true}, {Forward: true, Async: true, Ack: node.AckAll},
			} {
				g := leader
				if o.Forward {
					g = follower
				}
				receipt, err := g.Append(ctx, o, bodies...)
				require.NoError(t, err)
				require.Equal(t, o.Async, receipt.Pending != nil)
				require.NoError(t, receipt.Wait(ctx))
				require.Equal(t, o.Ack, receipt.Ack)
				require.Equal(t, receipt.Proposed, receipt.Entry(len(bodies)-1))
				for i, body := range bodies {
					record, err := g.Record(receipt.Entry(i).Index)
					require.NoError(t, err)
					require.Equal(t, string(body), string(record.Body))
					require.Equal(t, record.Position, receipt.Entry(i).Position)
				}
			}
		}
	})
}

func TestARefusedAppendWritesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, leader := ledByFirst(t, 3)
		ctx, body, before := testContext(t), []byte("x"), leader.Ledger().Last()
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
		_, err = c.nodes["n2"].Group("log").Append(ctx, node.AppendOptions{}, body)
		require.ErrorIs(t, err, node.ErrNotLeader)

		synctest.Wait()
		require.Equal(t, before, leader.Ledger().Last())
	})
}
