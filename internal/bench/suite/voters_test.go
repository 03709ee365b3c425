package suite

import (
	"flag"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
)

func TestGroupsFlagReplacesThePoints(t *testing.T) {
	t.Parallel()
	flags := flag.NewFlagSet("bench", flag.ContinueOnError)
	s := Define(flags, false)
	require.NoError(t, flags.Parse([]string{"-systems", inMemory, "-workloads", "groups", "-groups", "1,5"}))
	cells := s.plan(s.measured(systems()), 0)
	require.Len(t, cells, 1)
	require.Equal(t, groupsOf(256, 1, 5), cells[0].Points)
}

func TestAutomaticMembershipFlushesAPut(t *testing.T) {
	t.Parallel()
	s := Settings{Systems: []string{tier.Pick("ledgerkv-voters", "ledgerkv-spares")}}
	c := cell{Shape: load.ThreeNodes, Dir: t.TempDir(), work: &workload{}, system: s.measured(systems())[0]}
	cluster, err := c.start(t.Context(), 1)
	require.NoError(t, err)
	defer func() { require.NoError(t, c.stop(cluster)) }()
	before := cluster.(load.FlushCounter).Flushes()
	_, err = cluster.Do(t.Context(), &load.Op{Kind: load.Put, Key: []byte("k"), Value: []byte("v")})
	require.NoError(t, err)
	require.GreaterOrEqual(t, cluster.(load.FlushCounter).Flushes(), before+2)
}
