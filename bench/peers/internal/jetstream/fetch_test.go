package jetstream

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/workloads/partitions"
)

func TestMessagesAreDeliveredOnlyDuringAFetch(t *testing.T) {
	const count, batch = 3, 1000 // One consumer needs several pulls.
	for _, s := range []System{{}, {Filtered: true}} {
		t.Run(s.name(), func(t *testing.T) {
			ctx := t.Context()
			cluster, err := s.Start(ctx, load.Setup{Shape: load.ThreeNodesRemote, Dir: t.TempDir(), Groups: 1})
			require.NoError(t, err)
			defer func() { require.NoError(t, cluster.Close()) }()
			created, err := cluster.(partitions.Broker).CreateTopic(ctx, count)
			require.NoError(t, err)
			requireUndelivered := func(want uint64) {
				var pending uint64
				for _, consumer := range created.(*topic).consumers {
					info, err := consumer.Info(ctx)
					require.NoError(t, err)
					require.Zero(t, info.NumWaiting)
					pending += info.NumPending
				}
				require.Equal(t, want, pending)
			}
			fetch, err := created.Subscribe(ctx)
			require.NoError(t, err)
			for round := range uint64(2) {
				for i := range count {
					_, err := created.Produce(ctx, partitions.ID{Partition: i, Sequence: round}, batch, nil)
					require.NoError(t, err)
				}
				requireUndelivered(count * batch)
				require.NoError(t, fetch(count*batch))
				requireUndelivered(0)
			}
			_, err = created.Subscribe(ctx)
			require.NoError(t, err)
			requireUndelivered(2 * count * batch)
		})
	}
}
