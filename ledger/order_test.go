//go:build long

package ledger

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/interleave"
	"github.com/ledgerkv/ledgerkv/raft"
)

func TestEveryOrder(t *testing.T) {
	t.Parallel()
	interleave.Test(t,
		interleave.Case{Name: "an entry is read while its segment is removed and used again", Switches: 1, Try: readWhileTrimmed},
		interleave.Case{Name: "a segment is held while it is removed and used again", Switches: 1, Try: holdWhileTrimmed},
		interleave.Case{Name: "an entry is read while it is replaced", Switches: 1, Try: readWhileReplaced},
		interleave.Case{Name: "a position is read while its entry is replaced, and older ones trimmed", Switches: 1, Try: readPositionWhileChanged},
		interleave.Case{Name: "an entry is read while memory lets it go", Switches: 1, Try: readWhileEvicted},
	)
}

// readWhileTrimmed: a reader gets the entry, or learns that it was removed.
func readWhileTrimmed(t *testing.T, together func(...func())) {
	r := newRig(t)
	r.append(1, 14, 15_000)
	r.evict()
	r.provision()
	together(func() {
		rec, err := r.l.Record(2)
		if err != nil {
			require.ErrorAs(t, err, new(*CompactedError))
			return
		}
		require.True(t, isBodyFor(raft.EntryID{Index: 2, Term: 1}, rec.Body))
	}, func() {
		_, moved, err := r.l.Trim(10)
		require.NoError(t, err)
		require.True(t, moved)
		r.provision()
		r.append(1, 4, 15_000)
		r.flush()
	})
	r.check()
}

// holdWhileTrimmed: a holding reader gets all of its segment, or nothing of it.
func holdWhileTrimmed(t *testing.T, together func(...func())) {
	r := newRig(t)
	r.append(1, 14, 15_000)
	r.evict()
	r.provision()
	together(func() {
		rd := r.l.HoldingReader(2)
		defer rd.Close()
		if _, err := rd.Next(2); err != nil {
			require.ErrorAs(t, err, new(*CompactedError))
			return
		}
		requireEntries(t, rd, 3, 4)
	}, func() {
		r.trim(10)
		r.append(1, 4, 15_000)
		r.flush()
	})
	r.check()
}

// readWhileReplaced: what a sender and a reader get of an entry is the one that they asked for.
func readWhileReplaced(t *testing.T, together func(...func())) {
	r := newRig(t)
	r.append(1, 3, 100)
	r.evict()
	old := raft.EntryID{Index: 3, Term: 1}
	together(func() {
		raw, got, _, err := r.l.Records(raft.EntryID{Index: 2, Term: 1}, old, 1<<20, nil)
		if errors.Is(err, ErrMismatch) {
			return
		}
		require.NoError(t, err)
		require.Equal(t, old, got)
		rec, _, err := DecodeRecord(raw[0])
		require.NoError(t, err)
		require.Equal(t, old, rec.ID)
	}, func() {
		rec, err := r.l.Record(3)
		if errors.Is(err, ErrMismatch) {
			return
		}
		require.NoError(t, err)
		require.True(t, isBodyFor(rec.ID, rec.Body))
	}, func() {
		require.NoError(t, r.l.Truncate(3))
		r.append(2, 1, 100)
		r.flush()
	})
	r.check()
}

// readPositionWhileChanged: a read by position gets the old entry or the new one, or learns that
// there is none.
func readPositionWhileChanged(t *testing.T, together func(...func())) {
	r := newRig(t)
	r.append(1, 6, 15_000)
	pos := r.l.End()
	r.append(1, 2, 15_000)
	r.evict()
	together(func() {
		rec, err := r.l.RecordAt(pos)
		if err != nil {
			require.ErrorIs(t, err, ErrMismatch)
			return
		}
		require.EqualValues(t, 7, rec.ID.Index)
		require.True(t, isBodyFor(rec.ID, rec.Body))
	}, func() {
		require.NoError(t, r.l.Truncate(6))
		r.append(2, 2, 15_000)
		r.evict()
		r.trim(6)
	})
	r.check()
}

// readWhileEvicted: an entry is found, in memory or on the disk.
func readWhileEvicted(t *testing.T, together func(...func())) {
	r := newRig(t)
	r.append(1, 3, 100)
	together(func() {
		rec, err := r.l.Record(2)
		require.NoError(t, err)
		require.EqualValues(t, 2, rec.ID.Index)
		base, err := r.l.BaseAt(2)
		require.NoError(t, err)
		require.Equal(t, rec.ID, base.ID)
	}, r.evict)
}
