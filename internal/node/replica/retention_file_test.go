package replica

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/node/nodetest"
	"github.com/ledgerkv/ledgerkv/raft"
)

func TestAStartFindsTheLastDataOfAnIdleLogInFewReads(t *testing.T) {
	t.Parallel()
	for _, keep := range []time.Duration{0, time.Hour} {
		for _, data := range []int{0, 20} {
			g := nodetest.Log()
			g.KeepFor = keep
			h := newHandNode(t, 3, g)
			kinds := slices.Repeat([]raft.Kind{raft.KindData}, data)
			kinds = append(kinds, slices.Repeat([]raft.Kind{raft.KindEmpty}, 3000)...)
			m, records := h.appended(1, 0, 0, kinds...)
			h.say(m, records...)
			h.settle()
			require.NoError(t, h.Close())

			reads := 0
			h.disk.Before = func(op disk.Op) error {
				if op.Kind == disk.OpRead {
					reads++
				}
				return nil
			}
			h.open(3, g, false)
			require.Equal(t, m.Last, h.r.Ledger.Last())
			require.EqualValues(t, data, h.r.driver.retention.ages.lastData)
			require.Less(t, reads, 100)
		}
	}
}
