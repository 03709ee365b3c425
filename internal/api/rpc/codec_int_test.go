package rpc

import (
	"encoding/binary"
	"math"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheLargestIntOfA64BitPeerIsOurLargest(t *testing.T) {
	const uint64Type = 0xcf
	c := codec{in: binary.BigEndian.AppendUint64([]byte{uint64Type}, math.MaxInt64), count: 1}
	var limit int
	c.int(&limit)
	require.NoError(t, c.err)
	require.Equal(t, math.MaxInt, limit)
}
