package pebble

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestBackgroundWorkPausesOnlyForCommitsThatDoNotNeedIt(t *testing.T) {
	for name, c := range map[string]struct {
		committed, sublevels, searches int64
		waiters                        int32
		pause                          time.Duration
	}{
		"busy":                 {committed: 1, pause: pauseFactor * time.Millisecond},
		"idle":                 {},
		"flushes are behind":   {committed: 16 << 20},
		"reads miss the cache": {committed: 1, searches: 2 * fewSearches},
		"a flush is awaited":   {committed: 1, waiters: 1},
		"L0 is deep":           {committed: 1, sublevels: 16},
	} {
		synctest.Test(t, func(t *testing.T) {
			h := newHealth("", Options{}.withDefaults())
			p := newPacer(h)
			h.committed.Store(c.committed)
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
