package ledger

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/raft"
)

func TestEntriesThatAreReplacedBeforeADiskReadAreNoCorruption(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(o *Options) { o.TailBytes = 4 << 10 })
	fill := func(term raft.Term) {
		for range 100 {
			e := entryAt(r.l.Last().Index+1, term, 3000)
			_, err := r.l.Append(e, BodyChecksum(e.Body), 1)
			require.NoError(t, err)
		}
		r.flush()
	}
	fill(1)
	require.NoError(t, r.l.Truncate(2))
	fill(2)
	_, _, err := r.l.recordsFromDisk(raft.EntryID{Index: 3, Term: 1}, raft.EntryID{Index: 9, Term: 1}, 1<<20)
	require.ErrorIs(t, err, errStale)
}
