package ledger

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/raft"
)

func largeSegments(o *Options) { o.SegmentSize = 1 << 20 }

// Sizes from nothing to more than a buffer make the estimate of a record's place wrong both ways.
// The records are checked at the end, when the buffers have been used again many times.
func TestPointReadsOfMixedSizesStayValid(t *testing.T) {
	t.Parallel()
	r, random := newRig(t, largeSegments), rand.New(rand.NewPCG(1, 2))
	var sizes []int
	for range 400 {
		size := random.IntN(1 << random.IntN(12))
		if random.IntN(20) == 0 {
			size = random.IntN(2 * readBlock)
		}
		sizes = append(sizes, size)
		r.append(1, 1, size)
	}
	r.evict()
	var kept [][2]Record
	for n := range sizes {
		byIndex, err := r.l.Record(raft.Index(n + 1))
		require.NoError(t, err)
		byPosition, err := r.l.RecordAt(byIndex.Position)
		require.NoError(t, err)
		kept = append(kept, [2]Record{byIndex, byPosition})
	}
	for n, both := range kept {
		require.Equal(t, bodyFor(raft.EntryID{Index: raft.Index(n + 1), Term: 1}, sizes[n]), both[0].Body)
		require.Equal(t, both[0], both[1])
	}
}

func TestAPointReadTakesOneShortRead(t *testing.T) {
	t.Parallel()
	r := newRig(t, largeSegments)
	r.append(1, 500, 1000)
	r.evict()
	var reads []int
	r.disk.Before = func(op disk.Op) error {
		if op.Kind == disk.OpRead {
			reads = append(reads, int(op.Len))
		}
		return nil
	}
	for i := raft.Index(1); i <= 500; i++ {
		reads = nil
		rec, err := r.l.Record(i)
		require.NoError(t, err)
		_, err = r.l.RecordAt(rec.Position)
		require.NoError(t, err)
		require.Len(t, reads, 2, "entry %d", i)
		require.LessOrEqual(t, max(reads[0], reads[1]), waypointBytes+2*pageSize)
		require.Less(t, cap(rec.Raw), 2*len(rec.Raw), "the caller holds no more than its record")
	}
}

// A client can write a body that contains a record with the right position and checksums.
func TestARecordInsideABodyIsNoRecord(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.append(1, 3, 100)
	tip := r.l.Tip()
	inner := Record{
		ID: raft.EntryID{Index: 5, Term: 1}, Kind: raft.KindData, Time: r.now,
		Position: tip.End + headerSize, BodyCRC: BodyChecksum(nil),
	}
	r.appendKind(1, raft.KindData, AppendRecord(nil, &inner))
	r.append(1, 1, 100)
	r.evict()
	_, err := r.l.RecordAt(inner.Position)
	require.ErrorIs(t, err, ErrMismatch)
}

func TestADamagedBodyHidesNoLaterRecord(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.append(1, 10, 100)
	r.evict()
	rec, err := r.l.Record(10)
	require.NoError(t, err)
	require.NoError(t, r.disk.Flip(r.l.names.segment(1, 0), fileOffset(rec.Position-20, r.l.segmentSize), 0x10))
	_, err = r.l.Record(9)
	require.ErrorAs(t, err, new(*CorruptionError))
	again, err := r.l.RecordAt(rec.Position)
	require.NoError(t, err)
	require.Equal(t, rec, again)
}

// The disk has lost the writes of two entries, and still holds the shorter ones that they replaced.
func TestAReadByPositionNoticesALostWrite(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.append(1, 20, 100)
	r.evict()
	require.NoError(t, r.l.Truncate(19))
	r.write(nil)
	r.append(2, 1, 1000)
	pos := r.l.End()
	r.append(2, 1, 1000)
	r.disk.Misplace(disk.Misplacement{Path: "*.seg", Lose: true})
	r.evict()
	_, err := r.l.RecordAt(pos)
	require.ErrorAs(t, err, new(*CorruptionError))
	r.append(2, 1, 100)
	_, err = r.l.RecordAt(pos)
	require.ErrorAs(t, err, new(*CorruptionError), "with an entry in memory behind them")
}

func TestRecordAtGivesACopy(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.append(1, 1, 100)
	rec, err := r.l.RecordAt(r.l.Base().Position)
	require.NoError(t, err)
	clear(rec.Body)
	r.evict()
	r.check()
}

func TestBaseAtReadsOnlyFromTheWaypointToItsEntry(t *testing.T) {
	t.Parallel()
	r := newRig(t, largeSegments)
	r.append(1, 500, 1000)
	r.evict()
	var read int64
	r.disk.Before = func(op disk.Op) error {
		if op.Kind == disk.OpRead {
			read += op.Len
		}
		return nil
	}
	_, err := r.l.BaseAt(10)
	require.NoError(t, err)
	require.EqualValues(t, minPointRead, read)
}
