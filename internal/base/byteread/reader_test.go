package byteread

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEveryTruncationFailsAndYieldsZeros(t *testing.T) {
	whole := []byte("\x01\x02\x00\x03\x00\x00\x00\x04\x00\x00\x00\x00\x00\x00\x00\x85\x01ab")
	want := []uint64{1, 2, 3, 4, 133, 2}
	for size := range len(whole) + 1 {
		r := Reader{Rest: whole[:size]}
		got := []uint64{uint64(r.Byte()), uint64(r.Uint16()), uint64(r.Uint32()), r.Uint64(), r.Uvarint(),
			uint64(len(r.Take(2)))}
		require.Equal(t, size == len(whole), r.End() == nil)
		for i, end := range []int{1, 3, 7, 15, 17, 19} {
			if end <= size {
				require.Equal(t, want[i], got[i])
			} else {
				require.Zero(t, got[i])
			}
		}
	}
}

func TestTheFirstErrorStays(t *testing.T) {
	r := Reader{Rest: []byte{1}}
	require.Nil(t, r.Take(math.MaxUint64))
	require.Zero(t, r.Byte())
	require.ErrorContains(t, r.End(), "bytes more, found 1")
	require.ErrorContains(t, r.Err, "18446744073709551615")
}
