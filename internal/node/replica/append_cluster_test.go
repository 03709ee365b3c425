package replica_test

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/clustertest"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/node/model"
)

func TestAppendDescribesEachEntryWithEveryOption(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, leader := clustertest.LedByFirst(t, 3)
		ctx, follower := clustertest.Context(t), c.Nodes["n2"].Group("log")
		for _, bodies := range [][][]byte{{[]byte("one")}, {[]byte("a"), make([]byte, 100), nil}} {
			for _, o := range []replica.AppendOptions{
				{}, {Ack: model.AckAll}, {Async: true}, {Forward: true},
				{Forward: true, Async: true, Ack: model.AckAll},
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
