package node

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/node/transport"
)

func TestAPlannedLeaderThatLagsGetsNoTransfer(t *testing.T) {
	h := newHandNode(t, 3, handLog())
	h.lead()
	hello := transport.Hello{Node: "n3", Directory: [16]byte{3}, Class: transport.Control}
	hello.Format = transport.Range{Min: 1, Max: 1}
	require.NoError(t, receiver{h.Node}.Admit(hello, true))
	attempt := func() (to NodeID) {
		h.r.runOnOwner(func(d *driver) {
			d.transferIfCaughtUp("n3", h.r.roles.load().Term, h.r.ledger.Last().Index)
			to = d.core.Status().Transfer
		})
		h.settle()
		return to
	}
	require.Empty(t, attempt())
	h.ackedBy("n3")
	require.EqualValues(t, "n3", attempt())
}
