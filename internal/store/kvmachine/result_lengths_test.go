package kvmachine

import (
	"encoding/binary"
	"math"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAnItemWhoseLengthsOverflow32BitsIsRefused(t *testing.T) {
	item := make([]byte, resultItemHeaderSize+1)
	binary.LittleEndian.PutUint16(item, 1)
	binary.LittleEndian.PutUint32(item[4:], math.MaxUint32)
	r := newCursor(item)
	r.resultItem()
	require.Error(t, r.Err)
}
