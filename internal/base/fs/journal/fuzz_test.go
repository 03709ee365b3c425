package journal

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
)

// FuzzRead overwrites a part of one page of a journal and reads it: it holds what it held, but for
// the last record, which may be one that a power cut tore, or it is called damage. The same bytes
// as a record's body name no file outside of the directory.
func FuzzRead(f *testing.F) {
	id := ID{1}
	d := disk.New(1)
	j, _, err := Open(d, Options{Dir: ".", ID: id, Sequential: true})
	require.NoError(f, err)
	var files []fs.File
	for _, name := range []string{"a", "b"} {
		x, err := j.Create(name)
		require.NoError(f, err)
		require.NoError(f, x.Zero(0, 8*pageSize))
		require.NoError(f, x.Datasync())
		files = append(files, x)
	}
	j.Gather(true)
	const records, size = 4, 3 * sectorSize
	for i := range records {
		for _, x := range files {
			b := make([]byte, size)
			for k := range b {
				b[k] = byte(i + k + 1)
			}
			_, err := x.WriteAt(b, int64(i*pageSize))
			require.NoError(f, err)
		}
		require.NoError(f, j.Sync(files))
	}
	whole, err := Read(d, ".", id)
	require.NoError(f, err)
	require.Len(f, whole, 2*records)

	f.Add(uint32(0), []byte{1})
	f.Add(uint32(pageSize+headerSize), []byte("LKVJNL\x00\x01"))
	f.Add(uint32(2*pageSize+30), make([]byte, 64))
	f.Add(uint32(records*pageSize), []byte{0})
	f.Add(uint32((records+1)*pageSize), []byte("\x01\x00\x11\x00\x00\x00a\x00\x00\x00\x00\x00\x00\x00\x00\x01\x00\x00\x00\x00\x00\x00\x00x"))
	f.Fuzz(func(t *testing.T, off uint32, patch []byte) {
		off %= (records + 2) * pageSize
		patch = patch[:min(len(patch), int(pageSize-off%pageSize))]
		damaged := d.Clone()
		x, err := damaged.Open(Name)
		require.NoError(t, err)
		_, err = x.WriteAt(patch, int64(off))
		require.NoError(t, err)
		writes, err := Read(damaged, ".", id)
		if err != nil {
			var corrupt *CorruptionError
			require.True(t, errors.As(err, &corrupt), "%v", err)
		} else {
			require.GreaterOrEqual(t, len(writes), len(whole)-2)
			require.Equal(t, whole[:len(writes)], writes)
		}
		if writes, err := writesIn(patch); err == nil {
			for _, w := range writes {
				require.True(t, local(w.Path))
			}
		}
	})
}
