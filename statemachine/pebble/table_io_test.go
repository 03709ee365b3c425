package pebble

import (
	"bytes"
	"io"
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/stretchr/testify/require"
)

func TestTablesAreWrittenAndScannedWithFewCalls(t *testing.T) {
	t.Parallel()
	calls := map[errorfs.OpKind]int{}
	d := disk{health: newHealth("", Options{}),
		FS: errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
			calls[op.Kind]++
			return nil
		}))}
	data := make([]byte, 1<<20-100)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	w, err := d.Create("1.sst", vfs.WriteCategoryUnspecified)
	require.NoError(t, err)
	for block := range slices.Chunk(data, 4<<10) {
		_, err := w.Write(bytes.Clone(block))
		require.NoError(t, err)
	}
	require.NoError(t, w.SyncData())
	require.Equal(t, 4, calls[errorfs.OpFileWrite])
	require.NoError(t, w.Close())

	r, err := d.Open("1.sst", vfs.SequentialReadsOption)
	require.NoError(t, err)
	defer r.Close()
	read := func(offset, length int) {
		p := make([]byte, length)
		n, err := r.ReadAt(p, int64(offset))
		require.Equal(t, data[offset:min(offset+length, len(data))], p[:n])
		if n < length {
			require.ErrorIs(t, err, io.EOF)
		} else {
			require.NoError(t, err)
		}
	}
	for offset := 0; offset < len(data); offset += 4000 {
		read(offset, 4000)
	}
	require.Less(t, calls[errorfs.OpFileReadAt], 20)
	random := seeded(t)
	for range 100 {
		offset := random.IntN(len(data))
		for i := 0; i < 5 && offset < len(data); i++ {
			length := 1 + random.IntN(tableReadBytes/2)
			read(offset, length)
			offset += length
		}
	}
}

// fullFile is a file on a full disk.
type fullFile struct {
	vfs.File
	closes int
}

func (*fullFile) Write([]byte) (int, error) { return 0, syscall.ENOSPC }
func (*fullFile) Fd() uintptr               { return vfs.InvalidFd }

func (f *fullFile) Close() error {
	f.closes++
	return nil
}

func TestATableThatDoesNotFitIsClosed(t *testing.T) {
	t.Parallel()
	file := &fullFile{}
	w := vfs.NewSyncingFile(newTableWriter(file), vfs.SyncingFileOptions{})
	_, err := w.Write([]byte("buffered"))
	require.NoError(t, err)
	for range 2 {
		require.ErrorIs(t, w.Close(), syscall.ENOSPC)
		require.Equal(t, 1, file.closes)
	}
}
