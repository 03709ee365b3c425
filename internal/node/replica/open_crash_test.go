package replica

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/node/nodetest"
)

// The first start ends at each of its file operations. The second must open what is left, and make it durable.
func TestAFirstStartMayEndAnywhere(t *testing.T) {
	t.Parallel()
	for op := 1; ; op++ {
		d := disk.New(1)
		d.CrashAt(op)
		if n, err := openNode(nodetest.Options(1, d, &nodetest.Clock{}, &nodetest.Transport{})); err == nil {
			_, _ = n.OpenGroup(handStore())
			_ = n.Close()
		}
		if !d.Crashed() {
			require.Greater(t, op, 50)
			return
		}
		left := []*disk.Disk{d.KillProcess(), d.Crash(disk.Cut{Keep: disk.Nothing})}
		for seed := range uint64(3) {
			left = append(left, d.Crash(disk.Cut{Seed: seed, Garbage: true}))
		}
		for _, d := range left {
			h := &handNode{t: t, disk: d, clock: &nodetest.Clock{}}
			h.open(1, handStore(), false)
			h.lead()
			h.submit("x")
			h.settle()
			h.disk = d.Crash(disk.Cut{Keep: disk.Nothing})
			require.NoError(t, h.Close())
			h.open(1, handStore(), false)
			h.lead()
			require.EqualValues(t, 1, h.r.apply.machine.(*counter).n, "operation %d", op)
			require.NoError(t, h.Close())
		}
	}
}
