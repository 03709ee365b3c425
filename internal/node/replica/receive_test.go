package replica

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/node/links"
	"github.com/ledgerkv/ledgerkv/internal/node/nodetest"
	"github.com/ledgerkv/ledgerkv/node/transport"
)

func TestBothFormsOfANodeHeartbeatReachTheLinks(t *testing.T) {
	const spaceTag, full = 3, byte(catalog.OutOfSpace)
	for kind, head := range map[uint8][]byte{transport.KindBeat: {full}, links.KindTaggedBeat: {spaceTag, full}} {
		h := newHandNode(t, 3, nodetest.Log())
		h.settle()
		h.receiver.Receive("n2", transport.Control, kind, head, nil)
		require.Equal(t, catalog.OutOfSpace, h.Links.SpaceOf("n2"))
	}
}
