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
