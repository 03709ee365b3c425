package replica

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/nodetest"
)

func TestAGroupFollowsADrainOrUndrainDuringItsOpening(t *testing.T) {
	for _, decline := range []bool{true, false} {
		h := newHandNode(t, 3, nodetest.Log())
		h.DeclineLeadership(!decline)
		opts := config.GroupOptions{ID: 2, Name: "late", SegmentSize: 1 << 16}
		opts.SetDefaults()
		r, err := h.openReplica(opts)
		require.NoError(t, err)
		h.DeclineLeadership(decline)
		h.StartReplica(r)
		h.settle()
		require.Equal(t, decline, r.driver.core.Status().Stalled)
	}
}
