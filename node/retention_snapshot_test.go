package node

import (
	"math"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/raft"
)

// A leader trims by its own newest snapshot. A follower whose snapshot is older has to keep the
// entries after that one: a restart rebuilds its state from them.
func TestFollowerKeepsTheLogAfterItsOwnSnapshot(t *testing.T) {
	h := newHandNode(t, 3, eager())
	receive := func(prev raft.Index, kinds ...raft.Kind) {
		m, records := h.appended(1, prev, prev+raft.Index(len(kinds)), kinds...)
		h.say(m, records...)
		h.settle()
	}
	data := slices.Repeat([]raft.Kind{raft.KindData}, 60)
	receive(0, data...)
	require.EqualValues(t, 60, h.r.snapshots.newest().index)

	h.r.opts.ImageEveryEntries = math.MaxInt64
	receive(60, data...)
	receive(120, raft.KindTrim) // it allows removing all entries before it
	require.EqualValues(t, 121, h.r.progress.commit.load())
	require.EqualValues(t, 60, h.r.snapshots.newest().index)
	base := h.r.ledger.Base().ID.Index
	require.NotZero(t, base, "what the snapshot covers is removed")
	require.LessOrEqual(t, base, raft.Index(60))
}
