package suite

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/bench/limits"
	"github.com/ledgerkv/ledgerkv/internal/bench/load"
)

func TestAllLimitsAreMeasuredAndNothingStays(t *testing.T) {
	dir := t.TempDir()
	all, err := limits.Measure(t.Context(), dir, 30*time.Millisecond)
	require.NoError(t, err)
	names := map[string]bool{}
	for _, l := range all {
		require.Positive(t, l.Value, l.Title)
		require.Contains(t, []string{"µs", "/s", "MB/s"}, l.Unit)
		names[l.Name] = true
	}
	for _, name := range []string{
		limits.Flush4K, limits.Flush64K, limits.Flush64KThree, limits.SeqWrite, limits.RoundTrip,
		limits.CachedRead, limits.EngineBTree, limits.EnginePebble, limits.FreshMemory,
	} {
		require.True(t, names[name], name)
	}
	left, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Empty(t, left)
}

func TestLimitsEndWithTheirContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	all, err := limits.Measure(ctx, t.TempDir(), time.Hour)
	require.ErrorIs(t, err, context.Canceled)
	require.Empty(t, all)
}

func TestThePipelineWritesAllLogs(t *testing.T) {
	dir := t.TempDir()
	p, err := limits.Pipeline{}.Start(t.Context(), load.Setup{Dir: dir})
	require.NoError(t, err)
	for _, value := range []string{"first", "second"} {
		_, err := p.Do(t.Context(), &load.Op{Kind: load.Put, Key: []byte("k"), Value: []byte(value)})
		require.NoError(t, err)
	}
	require.NoError(t, p.Close())
	for _, name := range []string{"log0", "log1", "log2"} {
		log, err := os.ReadFile(filepath.Join(dir, name))
		require.NoError(t, err)
		require.Regexp(t, "(?s)first.*second", string(log[:1024]))
	}
}
