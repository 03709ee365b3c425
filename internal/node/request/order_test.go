package request

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestALeaderRemembersALimitedNumberOfSequences(t *testing.T) {
	var tips SequenceTips
	const all = 2*maxSequences + 1
	for i := range uint64(all) {
		tips.set(sequenceID{sequence: i}, 7)
	}
	require.Zero(t, tips.get(sequenceID{sequence: 0}))
	require.EqualValues(t, 7, tips.get(sequenceID{sequence: all - maxSequences}))
}
