package sim

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
)

// streamSituations are those that plans with streams are made for.
var streamSituations = []situation{
	streamIndexed, appendRepeated, appendRefused, appendPushedBack, streamRecreated, removedBySize, removedByAge,
	trimmedBelowMessages, installedWithRetainedLog, membersReplacedWithMessages, streamsDrained,
	streamMoved, streamTrimmed, heldStreamRefused,
}

// The test runs seeds until each situation has occurred, so it survives a change of what the seeds
// produce.
func TestStreamPlansReachTheirSituations(t *testing.T) {
	t.Parallel()
	const mostSeeds = 150
	missing := slices.Clone(streamSituations)
	if !tier.Long || testing.Short() {
		missing = []situation{streamIndexed, installedWithRetainedLog, membersReplacedWithMessages, streamMoved}
	}
	for seed := uint64(1); seed <= mostSeeds && len(missing) > 0; seed++ {
		p := DrawWithStreams(seed)
		out := demand(t, p.Seed)
		missing = slices.DeleteFunc(missing, func(s situation) bool { return out.Reached.count[s] > 0 })
		t.Logf("after seed %d, %d situations are missing", p.Seed, len(missing))
	}
	for _, s := range missing {
		t.Errorf("found no %s in %d seeds", situationNames[s], mostSeeds)
	}
}

func TestAGoodShareOfPlansHasStreams(t *testing.T) {
	t.Parallel()
	const seeds = 1000
	streams, turnovers := 0, 0
	for seed := range uint64(seeds) {
		p := Draw(seed)
		streams += min(p.Streams.Count, 1)
		turnovers += int(bit(p.Streams.Turnover))
		require.Equal(t, DrawWithStreams(seed), Draw(DrawWithStreams(seed).Seed), "the seed of a plan replays it")
	}
	require.Greater(t, streams, seeds/4)
	require.Greater(t, turnovers, seeds/20)
}
