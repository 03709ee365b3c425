//go:build amd64 || arm64

package fs

import (
	"bytes"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// mappedFile returns a file of two pages, and a mapping of four.
func mappedFile(t *testing.T) (File, *Mapping) {
	f, err := OS.Create(filepath.Join(t.TempDir(), "file"))
	require.NoError(t, err)
	_, err = f.WriteAt(bytes.Repeat([]byte("a"), int(2*pageBytes)), 0)
	require.NoError(t, err)
	m := Map(f, 4*pageBytes)
	t.Cleanup(func() {
		m.Close()
		require.NoError(t, f.Close())
		require.Zero(t, mappedBytes.Load())
	})
	return f, m
}

// readUntilSurvey makes the reads that lead to a survey. None of them may use an older one.
func readUntilSurvey(t *testing.T, m *Mapping) {
	for range readsPerSurvey {
		require.False(t, m.Copy(make([]byte, 1), 0))
	}
}

func TestAMappingCopiesOnlyPagesThatWereJustCached(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, m := mappedFile(t)
		readUntilSurvey(t, m)
		_, err := f.WriteAt([]byte("bc"), pageBytes-1)
		require.NoError(t, err)
		got := make([]byte, 4)
		require.True(t, m.Copy(got, pageBytes-2))
		require.Equal(t, "abca", string(got))

		_, err = f.WriteAt([]byte("de"), 2*pageBytes)
		require.NoError(t, err)
		require.False(t, m.Copy(got, 2*pageBytes-2), "the third page was not in the survey")
		time.Sleep(2 * surveyLife)
		readUntilSurvey(t, m)
		require.True(t, m.Copy(got, 2*pageBytes-2))
		require.Equal(t, "aade", string(got))
		require.False(t, m.Copy(got, 4*pageBytes-2), "beyond the mapping")
	})
}

func TestAFaultInAMappingIsNoCrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, m := mappedFile(t)
		readUntilSurvey(t, m)
		got := make([]byte, 4)
		require.True(t, m.Copy(got, pageBytes))
		require.NoError(t, f.Truncate(pageBytes)) // It raises the same signal as an I/O error.
		require.False(t, m.Copy(got, pageBytes))
		require.True(t, m.Copy(got, 0))
	})
}

func TestMappingsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, m := mappedFile(t)
		all := Map(f, maxMappedBytes)
		readUntilSurvey(t, all)
		readUntilSurvey(t, m)
		require.False(t, m.Copy(make([]byte, 1), 0))
		all.Close()
		m.takeSurvey()
		require.True(t, m.Copy(make([]byte, 1), 0))
	})
}
