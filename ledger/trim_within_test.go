package ledger

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/raft"
)

// trimThrough removes exactly the entries up to last.
func (r *rig) trimThrough(last raft.Index) {
	r.t.Helper()
	base, err := r.l.BaseAt(last)
	require.NoError(r.t, err)
	moved, err := r.l.TrimTo(base)
	require.NoError(r.t, err)
	require.True(r.t, moved)
}

func TestAReadByPositionSurvivesATrimOfTheEntriesBeforeIt(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.append(1, 3, 100)
	r.evict()
	r.append(1, 3, 100)
	r.flush()
	want, err := r.l.Record(6)
	require.NoError(t, err)
	r.disk.Before = func(op disk.Op) error {
		if op.Kind == disk.OpRead {
			r.disk.Before = nil
			r.trimThrough(5)
		}
		return nil
	}
	got, err := r.l.RecordAt(want.Position)
	require.NoError(t, err)
	require.Equal(t, want.Raw, got.Raw)
	_, err = r.l.RecordAt(0)
	require.ErrorAs(t, err, new(*CompactedError))
}

func TestAHoldingReaderSurvivesTrimsWithinItsSegment(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.append(1, 4, 100)
	r.evict()
	slow, fast, plain := r.l.HoldingReader(1), r.l.HoldingReader(1), r.l.Reader(1)
	defer slow.Close()
	defer fast.Close()
	defer plain.Close()
	r.trimThrough(3)
	r.requireCompacted(plain)
	requireEntries(t, slow, 1, 1)

	r.append(2, 4, 100)
	r.flush()
	r.trimThrough(6)
	r.append(3, 2, 100)
	requireEntries(t, fast, 1, 10)

	r.append(3, 4, quarterSegment)
	r.churn(3)
	requireEntries(t, slow, 2, 10)
}

func TestATrimmedEntryThatIsStillInMemoryHasNoBase(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.append(1, 6, 100)
	r.flush()
	r.trimThrough(5)
	_, err := r.l.BaseAt(3)
	require.ErrorAs(t, err, new(*CompactedError))
}
