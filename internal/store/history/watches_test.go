package history

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAWatchThatCrawlsDelaysCompactionNoLongerThanAStuckOne(t *testing.T) {
	t.Parallel()
	var w slowWatches
	require.EqualValues(t, 9, w.oldest(sample{revision: 100}, 10))
	require.EqualValues(t, 10, w.oldest(sample{revision: 200, written: scanHistoryBytes / 2}, 11))
	require.EqualValues(t, 300, w.oldest(sample{revision: 300, written: scanHistoryBytes}, 12))

	// A watch that has read what the store had when the wait began is waited for anew.
	require.EqualValues(t, 100, w.oldest(sample{revision: 300, written: scanHistoryBytes}, 101))
	require.EqualValues(t, 400, w.oldest(sample{revision: 400, written: scanHistoryBytes, time: scanHistory}, 102))

	// So is one that begins after a time without slow watches.
	require.EqualValues(t, 400, w.oldest(sample{revision: 400, written: scanHistoryBytes, time: scanHistory}, 0))
	require.EqualValues(t, 249, w.oldest(sample{revision: 400, written: scanHistoryBytes, time: scanHistory}, 250))
}
