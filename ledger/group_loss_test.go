package ledger

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/raft"
)

func TestGroupSlotRecordsLostData(t *testing.T) {
	for _, hard := range []raft.HardState{
		{Term: 3, Vote: "n2", VoteFloor: raft.EntryID{Index: 9, Term: 2}},
		{Term: 3, VotesLost: true},
	} {
		want := groupState{generation: 2, segmentSize: defaultSegmentSize, hard: hard}
		slot := want.encode()
		got, err := decodeGroupSlot(slot)
		require.NoError(t, err)
		require.Equal(t, want, got)

		unknown := new(*unknownFormat)
		require.ErrorAs(t, checkMagicAndCRC(slot[:groupCRCAt+4], groupMagic), unknown, "an older release refuses it")
		for bit := range (lossCRCAt + 4) * 8 {
			slot[bit/8] ^= 1 << (bit % 8)
			_, err := decodeGroupSlot(slot)
			require.Error(t, err)
			require.False(t, errors.As(err, unknown), "bit %d is damage, not a later version", bit)
			slot[bit/8] ^= 1 << (bit % 8)
		}
	}
}
