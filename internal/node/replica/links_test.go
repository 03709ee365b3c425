package replica

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/nodetest"
	"github.com/ledgerkv/ledgerkv/raft"
)

// TestSilent: a peer's silence begins with the last thing that came from it, or with the start.
func TestSilent(t *testing.T) {
	h := newHandNode(t, 3, nodetest.Log())
	for range 30 {
		h.Links.NoteContact("n2")
		h.tick()
	}
	silent := map[raft.NodeID]time.Duration{}
	for _, p := range h.Peers() {
		silent[p.ID] = p.Silent
	}
	require.Equal(t, map[raft.NodeID]time.Duration{"n2": h.Opts.TickInterval, "n3": 30 * h.Opts.TickInterval}, silent)
}
