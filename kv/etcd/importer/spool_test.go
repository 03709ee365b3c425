package importer

import (
	"cmp"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSortingFailsIfItsFileIsTruncated(t *testing.T) {
	s := newSorter(func(a, b change) int { return cmp.Compare(a.revision, b.revision) })
	defer s.close()
	for revision := range int64(3) {
		require.NoError(t, s.add(change{key: []byte("key"), revision: revision}))
	}
	require.NoError(t, s.writeRun())
	for size := s.file.size; size >= 0; size-- {
		require.NoError(t, s.file.file.Truncate(size))
		var last error
		for _, err := range s.sorted() {
			last = err
		}
		require.Equal(t, size < s.file.size, last != nil, "%d bytes: %v", size, last)
	}
}
