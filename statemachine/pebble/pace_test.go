package pebble

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestBackgroundWorkPausesOnlyForCommitsThatDoNotNeedIt(t *testing.T) {
	for name, c := range map[string]struct {
		commits                   uint64
		held, sublevels, searches int64
		waiters                   int32
		pause                     time.Duration
	}{
		"busy":                  {commits: 1, pause: pauseFactor * time.Millisecond},
		"idle":                  {},
		"commits may soon wait": {commits: 1, held: 1 << 20},
		"reads miss the cache":  {commits: 1, searches: 2 * fewSearches},
		"a flush is awaited":    {commits: 1, waiters: 1},
		"L0 is deep":            {commits: 1, sublevels: 16},
	} {
		synctest.Test(t, func(t *testing.T) {
			h := newHealth("", Options{}.withDefaults())
			p := newPacer(h)
			h.commits.Store(c.commits)
			h.load.change(heldUsage{}, heldUsage{versions: c.held, engines: 1})
			h.sublevels.Store(c.sublevels)
			h.searches.Store(c.searches)
			h.waiters.Store(c.waiters)
			time.Sleep(time.Millisecond)
			began := time.Now()
			p.endStep()
			require.Equal(t, c.pause, time.Since(began), name)
		})
	}
}
