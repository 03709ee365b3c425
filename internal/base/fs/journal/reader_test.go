package journal_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/fs/journal"
)

func TestReaderReturnsEachWriteOnce(t *testing.T) {
	d, j, files := prepared(t)
	var reader journal.Reader
	var seen []journal.Write
	for records := range 4 {
		for range records {
			write(t, j, files, byte(len(seen)+1))
		}
		added, err := reader.Read(d, "dir", id)
		require.NoError(t, err)
		require.Len(t, added, records*len(files))
		seen = append(seen, added...)
		all, err := journal.Read(d, "dir", id)
		require.NoError(t, err)
		require.Equal(t, all, seen)
	}
}
