package streamindex

import (
	"math"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"
)

// longStream returns a log with 100 blocks of the given number of rows.
func longStream(rows int) *memoryLog {
	l := &memoryLog{}
	for range 100 {
		for i := range rows {
			l.append(make([]byte, 130), int64(i%500/499)*1e6)
		}
		l.index(rows)
	}
	return l
}

func TestASearchAllocatesNoMemoryForItsBlocks(t *testing.T) {
	l := longStream(2048)
	// A sync.Pool may drop a buffer at any time, and often does under the race detector.
	least := uint64(math.MaxUint64)
	for range 200 {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		found, err := l.find(Target{Offset: l.end.Offset / 2})
		runtime.ReadMemStats(&after)
		require.NoError(t, err)
		require.Equal(t, l.all[l.end.Offset/2], found)
		least = min(least, after.TotalAlloc-before.TotalAlloc)
	}
	require.Less(t, least, uint64(l.stream.Links[0].Length)/8)
}

func TestARowIsDamagedIfItIsCutOrOutOfRange(t *testing.T) {
	row := Row{Extent: Extent{Position: math.MaxInt64, Length: math.MaxInt32, Checksum: 7}, Revision: math.MaxUint64}
	b := AppendRows(nil, []Row{row})
	rows, err := decodeRows(b)
	require.NoError(t, err)
	require.Equal(t, []Row{row}, rows)
	for n := 1; n < len(b); n++ {
		_, err = decodeRows(b[:n])
		require.ErrorIs(t, err, ErrDamaged, "%d bytes", n)
	}
	b[len(b)-2]++ // The revision now has 65 bits.
	_, err = decodeRows(b)
	require.ErrorIs(t, err, ErrDamaged)
	row.Length++
	_, err = decodeRows(AppendRows(nil, []Row{row}))
	require.ErrorIs(t, err, ErrDamaged)
}

func BenchmarkSearch(b *testing.B) {
	l := longStream(2048)
	b.ReportAllocs()
	for i := uint64(0); b.Loop(); i++ {
		_, err := l.find(Target{Offset: i * 7919 % l.end.Offset})
		require.NoError(b, err)
	}
}
