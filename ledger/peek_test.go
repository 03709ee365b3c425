package ledger

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/raft"
)

func TestPeekReadsAcrossDiskAndMemory(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	var log []byte
	for round := range 3 {
		if round == 1 {
			r.evict()
		}
		r.append(1, 5, 1000)
	}
	first, err := r.l.Record(1)
	require.NoError(t, err)
	for i := raft.Index(1); i <= r.l.Last().Index; i++ {
		rec, err := r.l.Record(i)
		require.NoError(t, err)
		log = append(log, rec.Raw...)
	}
	for from := 0; from < len(log); from += 777 {
		for to := len(log); to >= from; to -= 999 {
			got := make([]byte, to-from)
			require.True(t, r.l.Peek(got, first.Position+raft.Position(from)))
			require.Equal(t, log[from:to], got)
		}
	}
	require.False(t, r.l.Peek(make([]byte, 16), r.l.End()-8), "beyond the end")
	r.append(1, int(r.l.segmentSize/1000), 1000)
	require.False(t, r.l.Peek(make([]byte, 16), raft.Position(r.l.segmentSize-8)), "in two segments")
}
