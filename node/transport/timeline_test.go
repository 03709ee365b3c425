package transport

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAHelloHasATimeline(t *testing.T) {
	h := Hello{Protocol: Range{ProtocolVersion, ProtocolVersion}, Format: Range{1, 7}, ClusterName: "c", Node: "n1",
		Directory: [16]byte{1}, Timeline: 9}
	got, err := decodeHello(appendHello(nil, h))
	require.NoError(t, err)
	require.Equal(t, h, got)

	h.Adopted = true
	got, err = decodeHello(appendHello(nil, h))
	require.NoError(t, err)
	require.Equal(t, h, got)

	h.Timeline = 1 << 63
	_, err = decodeHello(appendHello(nil, h))
	require.ErrorIs(t, err, ErrHello)
}
