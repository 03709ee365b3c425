package archive

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func numbered(generation int64, sequence uint64) *manifest {
	return &manifest{Generation: generation, Sequence: sequence, Run: "0000000000000000-00000000"}
}

func (f *fixture) storeManifests(latest *manifest, listed ...*manifest) {
	clear(f.disk.files)
	require.NoError(f.t, f.putManifest(f.t.Context(), latestFile, latest))
	for _, m := range listed {
		require.NoError(f.t, f.putManifest(f.t.Context(), m.name(), m))
	}
}

// A writer that ignored a successful prune would refer to the files that the prune removes.
func TestOnlyAPruneThatCannotSucceedIsIgnored(t *testing.T) {
	winner := numbered(0, 5)
	for name, test := range map[string]struct {
		current *manifest
		others  []*manifest
	}{
		"a late prune":                         {winner, []*manifest{numbered(1, 4)}},
		"two late prunes":                      {winner, []*manifest{numbered(1, 2), numbered(2, 4)}},
		"a late prune and a late latest":       {numbered(0, 8), []*manifest{numbered(1, 7)}},
		"a late latest and a backup that lost": {numbered(1, 7), []*manifest{numbered(0, 7)}},
		"a prune and a backup start over":      {numbered(2, 6), []*manifest{winner, numbered(1, 5), numbered(1, 7)}},
		"a prune of 0.7 starts over":           {numbered(2, 5), []*manifest{winner, numbered(1, 4)}},
		"a prune of 0.7 and a late latest":     {numbered(2, 5), nil},
	} {
		withFixture(t, func(t *testing.T, f *fixture) {
			f.storeManifests(winner, append(test.others, test.current)...)
			l, err := f.load(t.Context())
			require.NoError(t, err, name)
			require.Equal(t, test.current.name(), l.name(), name)
		})
	}
}

func TestAWriterStartsOverFromAPruneWithALowerSequence(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		winner := numbered(0, 5)
		own := numbered(0, 6)
		prune := numbered(2, 5)
		f.storeManifests(winner, winner, own, numbered(1, 4), prune)
		f.disk.at(1, func() error { // The prune succeeds between the writer's read of "latest" and its listing.
			f.storeManifests(prune, own, prune)
			return nil
		})
		l, err := f.loadConcurrent(t.Context(), own.name(), []string{prune.name()})
		require.NoError(t, err)
		require.Equal(t, prune.name(), l.name())
	})
}
