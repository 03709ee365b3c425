package snapshot_test

import (
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/snapshot"
)

// A snapshot that temporarily can't be opened or read is not marked as damaged, and the received
// part of another one is kept.
func TestWhatPassesMakesNoImageBad(t *testing.T) {
	t.Parallel()
	d := disk.New(1)
	s := open(t, d)
	data := chunks(9, 5, 1000)
	m := mustWrite(t, s, 9, data)
	reader, err := s.Open(m)
	require.NoError(t, err)
	other := open(t, disk.New(2))
	next := mustWrite(t, other, 12, chunks(12, 4, 1000))
	receiver, err := s.Receive(next)
	require.NoError(t, err)
	source, err := other.Open(next)
	require.NoError(t, err)
	chunk, err := source.Chunk(0)
	require.NoError(t, err)
	require.NoError(t, receiver.Put(chunk))
	require.NoError(t, receiver.Close())

	remove := d.Inject(disk.Fault{Ops: []disk.OpKind{disk.OpOpen, disk.OpCreate, disk.OpRead}, Err: syscall.EMFILE})
	_, opening := snapshot.Open(d, dir, group)
	_, reading := reader.Chunk(2)
	_, receiving := s.Receive(next)
	_, making := s.Create(base(20))
	for i, err := range []error{opening, s.Verify(m), reading, receiving, making} {
		require.ErrorIs(t, err, snapshot.ErrNoSpace, i)
		require.ErrorIs(t, err, syscall.EMFILE, i)
	}
	require.Empty(t, s.Problems())
	require.True(t, s.Has(m))

	remove()
	requireImage(t, s, m, data)
	require.NoError(t, reader.Close())
	receiver, err = s.Receive(next)
	require.NoError(t, err)
	require.Equal(t, uint32(1), receiver.Have())
	receiver.Abort()
	require.Empty(t, open(t, d).Problems())
}
