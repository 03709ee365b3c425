package replica

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/raft"
)

func TestALeaderWithoutSpaceForAPeersSnapshotHandsOver(t *testing.T) {
	for name, test := range map[string]struct {
		free      uint64
		successor raft.NodeID
	}{
		"space for the log alone":     {512 << 10, "n2"},
		"space for the snapshot, too": {64 << 20, raft.None},
	} {
		t.Run(name, func(t *testing.T) {
			g := handStore()
			g.Factory = counters{ballast: [][]byte{make([]byte, 512<<10), make([]byte, 512<<10)}}
			h := newHandNode(t, 3, g)
			h.lead()
			h.disk.SetCapacity(h.disk.Used() + test.free)
			h.submit("a")
			h.settle()
			h.acked()

			h.snapshots.offer(h.r, "n3", h.r.roles.load().Term)
			successor := raft.None
			for end := h.clock.Now + 4*h.Opts.ElectionTimeout; h.clock.Now < end && successor == raft.None; {
				h.acked()
				h.tick()
				successor = h.r.driver.core.Status().Transfer
			}
			require.Equal(t, test.successor, successor)
		})
	}
}
