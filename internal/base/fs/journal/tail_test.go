package journal

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
)

func TestBrokenTailFindsDamageAnywhereInTheLastRecord(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file := make([]byte, 3*pageSize)
	body := []byte{1, 0, 0, 0, 0, 0, 'f'}
	for i, salt := range []uint64{7, 7, 6} { // The third record precedes the last checkpoint.
		h := header{salt: salt, seq: uint64(i), length: len(body), sum: fs.Checksum(0, body)}
		h.put(file[i*pageSize:])
		copy(file[i*pageSize+headerSize:], body)
	}
	tail := func() int64 {
		require.NoError(t, os.WriteFile(filepath.Join(dir, Name), file, 0o600))
		offset, err := BrokenTail(fs.ReadOnly, dir, ID{})
		require.NoError(t, err)
		return offset
	}
	require.Zero(t, tail())
	for at := range headerSize + len(body) {
		file[pageSize+at] ^= 1
		require.EqualValues(t, pageSize, tail(), "byte %d", at)
		file[pageSize+at] ^= 1
	}
}
