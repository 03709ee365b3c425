package journal

import (
	"encoding/binary"
	"math"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestLengthsThatOverflow32BitsAreRefused(t *testing.T) {
	const write = fileHead + len("f")
	for _, offset := range []int{2, write + 8, write + 12} {
		body := make([]byte, write+writeHead)
		copy(body, []byte{1, 0, writeHead, 0, 0, 0, 'f'})
		_, err := writesIn(body)
		require.NoError(t, err)
		binary.LittleEndian.PutUint32(body[offset:], math.MaxUint32)
		_, err = writesIn(body)
		require.ErrorIs(t, err, errBody)
	}
}
