package ledger

import (
	"io"
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/raft"
)

// Four entries of this size fill a segment.
const quarterSegment = 15_000

// trim trims the log and has the files removed or recycled.
func (r *rig) trim(keepFrom raft.Index) {
	r.t.Helper()
	_, moved, err := r.l.Trim(keepFrom)
	require.NoError(r.t, err)
	require.True(r.t, moved)
	r.provision()
}

// churn appends segments and trims all but the last, so that files are recycled and written again.
func (r *rig) churn(segments int) {
	r.t.Helper()
	for range segments {
		r.append(r.l.Last().Term, 4, quarterSegment)
		r.evict()
		r.trim(r.l.Last().Index)
	}
}

// requireEntries reads the entries from first to last, and checks their bodies.
func requireEntries(t testing.TB, rd *Reader, first, last raft.Index) {
	t.Helper()
	for i := first; i <= last; i++ {
		rec, err := rd.Next(last)
		require.NoError(t, err, "entry %d", i)
		require.Equal(t, i, rec.ID.Index)
		require.True(t, isBodyFor(rec.ID, rec.Body))
	}
}

func (r *rig) requireCompacted(rd *Reader) {
	r.t.Helper()
	_, err := rd.Next(math.MaxUint64)
	var compacted *CompactedError
	require.ErrorAs(r.t, err, &compacted)
	require.Equal(r.t, r.l.BaseID().Index+1, compacted.FirstIndex)
}

func TestAHoldingReaderReadsItsSegmentToTheEnd(t *testing.T) {
	t.Parallel()
	for name, begin := range map[string]func(r *rig, rd *Reader){
		"it has read nothing":       func(_ *rig, rd *Reader) { rd.Seek(6) },
		"it has read from memory":   func(r *rig, rd *Reader) { requireEntries(r.t, rd, 5, 5) },
		"it has read from the disk": func(r *rig, rd *Reader) { r.evict(); requireEntries(r.t, rd, 5, 5) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			r.append(1, 6, quarterSegment)
			rd, plain := r.l.HoldingReader(5), r.l.Reader(5)
			defer rd.Close()
			defer plain.Close()
			begin(r, rd)
			r.evict()
			requireEntries(t, plain, 5, 5)
			require.NoError(t, r.l.Truncate(6)) // the segment changes and grows after the hold began
			r.append(2, 3, quarterSegment)
			r.churn(6)

			r.requireCompacted(plain)
			_, err := rd.Next(5)
			require.ErrorIs(t, err, io.EOF)
			recs, err := rd.Batch(math.MaxUint64, 1, nil)
			require.NoError(t, err)
			require.Equal(t, raft.EntryID{Index: 6, Term: 2}, recs[0].ID)
			requireEntries(t, rd, 7, 8)
			rd.Seek(5)
			requireEntries(t, rd, 5, 8)
			r.requireCompacted(rd)
			rd.Seek(5)
			r.requireCompacted(rd)
			rd.Seek(r.l.BaseID().Index + 1)
			requireEntries(t, rd, r.l.BaseID().Index+1, r.l.Last().Index)
		})
	}
}

// Where the next segment has stayed, the reader notices nothing of the trim.
func TestAHoldingReaderGoesOnIntoTheLog(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.append(1, 12, quarterSegment)
	r.evict()
	rd := r.l.HoldingReader(1)
	defer rd.Close()
	requireEntries(t, rd, 1, 1)
	r.trim(6)
	require.EqualValues(t, 4, r.l.BaseID().Index)
	requireEntries(t, rd, 2, 12)
	_, err := rd.Next(math.MaxUint64)
	require.ErrorIs(t, err, io.EOF)
}

// Readers that are stuck keep their segment and no more, until the last of them is closed.
func TestStuckReadersKeepOneSegment(t *testing.T) {
	t.Parallel()
	r, free := newRig(t), newRig(t)
	for _, r := range []*rig{r, free} {
		r.append(1, 4, quarterSegment)
		r.evict()
	}
	first, second := r.l.HoldingReader(1), r.l.HoldingReader(3)
	requireEntries(t, first, 1, 1)
	r.churn(12)
	free.churn(12)
	require.Equal(t, free.l.Base(), r.l.Base())
	require.LessOrEqual(t, r.disk.Used(), free.disk.Used()+minSegmentSize+2*pageSize)
	space, err := r.l.DiskSpace()
	require.NoError(t, err)
	require.EqualValues(t, minSegmentSize, space.Leaving)

	require.NoError(t, first.Close())
	require.NoError(t, first.Close())
	r.churn(3)
	requireEntries(t, second, 3, 4)
	require.NoError(t, second.Close())
	r.churn(3)
	free.churn(6)
	require.Equal(t, free.disk.Used(), r.disk.Used())
}

func TestAHeldSegmentGoesAfterACrash(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.append(1, 4, quarterSegment)
	rd := r.l.HoldingReader(1)
	defer rd.Close()
	r.churn(4)
	const held = "0000000000000000.seg"
	require.Contains(t, r.segments(), held)
	r.reopen()
	r.check()
	r.churn(4)
	require.NotContains(t, r.segments(), held)
}

// A snapshot replaces the whole log, whose end may never have been committed.
func TestAResetEndsAHold(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.append(1, 12, quarterSegment)
	r.evict()
	trimmed, inLog := r.l.HoldingReader(1), r.l.HoldingReader(9)
	r.trim(6)
	reset, err := r.l.PrepareReset(raft.Base{ID: raft.EntryID{Index: 100, Term: 2}, Position: 1 << 24, Configuration: testBoot})
	require.NoError(t, err)
	require.NoError(t, r.l.CommitReset(reset, 0))
	for _, rd := range []*Reader{trimmed, inLog} {
		r.requireCompacted(rd)
		require.NoError(t, rd.Close())
	}
	r.provision()
	space, err := r.l.DiskSpace()
	require.NoError(t, err)
	require.Zero(t, space.Leaving)
}
