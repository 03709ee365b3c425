package ledger

import (
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/raft"
)

// TestTrimWithoutFilesKeepsItsRoom: deleting sidecars frees space only once, so they are not
// deleted for other kinds of shortage.
func TestTrimWithoutFilesKeepsItsRoom(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.append(1, 12, quarterSegment)
	r.flush()
	r.provision()
	remove := r.disk.Inject(disk.Fault{Ops: []disk.OpKind{disk.OpCreate}, Err: syscall.EMFILE})
	_, _, err := r.l.Trim(10)
	require.ErrorIs(t, err, ErrNoSpace)
	remove()
	r.disk.SetCapacity(r.disk.Used())
	_, done, err := r.l.Trim(10)
	require.NoError(t, err)
	require.True(t, done)
}

// TestTrimAfterARush: a log that grows as fast as space is preallocated, until the disk is full,
// still has a sidecar to delete.
func TestTrimAfterARush(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	for range 4 {
		r.append(1, 4, quarterSegment)
		r.flush()
		_, err := r.l.Provision()
		require.NoError(t, err)
	}
	r.disk.SetCapacity(r.disk.Used())
	_, done, err := r.l.Trim(10)
	require.NoError(t, err)
	require.True(t, done)
}

// TestResetOnFullDisk: the old log's sidecars are deleted to free space for the new one. A crash
// before the commit leaves the old log intact.
func TestResetOnFullDisk(t *testing.T) {
	t.Parallel()
	for _, commit := range []bool{true, false} {
		r := newRig(t, func(o *Options) { o.ChunkBytes = pageSize })
		r.append(1, 4*24, quarterSegment)
		r.flush()
		r.provision()
		want := r.l.Last()
		r.disk.SetCapacity(r.disk.Used())
		base := raft.Base{ID: raft.EntryID{Index: 1000, Term: 2}, Position: 1 << 24, Configuration: testBoot}
		reset, err := r.l.PrepareReset(base)
		require.NoError(t, err)
		if commit {
			require.NoError(t, r.l.CommitReset(reset, 0))
			want = base.ID
		}
		r.reopen()
		require.Equal(t, want, r.l.Last())
		r.check()
	}
}

// TestTrimBeforeATruncationThatWaits: the space that a Write with a truncation waits for comes from
// the segments before it.
func TestTrimBeforeATruncationThatWaits(t *testing.T) {
	t.Parallel()
	for _, crash := range []bool{true, false} {
		r := newRig(t)
		r.append(1, 40, quarterSegment)
		r.flush()
		r.provision()
		old := r.l.Tip()
		r.disk.SetCapacity(r.disk.Used())
		require.NoError(t, r.l.Truncate(29)) // the first entry of its segment
		r.append(2, 24, quarterSegment)
		w, _ := r.l.Cut(nil)
		b, done, err := r.l.Trim(50)
		require.NoError(t, err)
		require.True(t, done)
		require.EqualValues(t, 24, b.ID.Index)
		if crash {
			r.reopen()
			require.Equal(t, old, r.l.Tip())
			r.check()
			continue
		}
		require.ErrorIs(t, r.l.Write(w), ErrNoSpace)
		for more := true; more; {
			more, _ = r.l.Provision() // it finds no space until it has removed something
		}
		require.NoError(t, r.l.Write(w))
		tip := r.flush().Tip
		r.reopen()
		require.Equal(t, tip, r.l.Tip())
		r.check()
	}
}
