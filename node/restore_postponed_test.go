package node

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAFounderPostponesNothingBesideAnOlderRelease(t *testing.T) {
	for protocol, want := range map[uint32]bool{restoreProtocol - 1: false, restoreProtocol: true} {
		h, _, _ := follows(t, forwardingFormat)
		clear(h.knownNodes.nodes)
		h.knownNodes.nodes["seed"] = knownNode{protocol: protocol}
		require.Equal(t, want, h.groupLoader.MayPostpone(), "protocol %d", protocol)
	}
}
