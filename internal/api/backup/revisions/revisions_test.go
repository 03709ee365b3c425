package revisions

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

func TestFloor(t *testing.T) {
	now, unknown := time.Date(2026, time.March, 1, 0, 0, 0, 0, time.UTC), time.Time{}
	clock, hourAgo := model.Revision(now.UnixMicro()), now.Add(-time.Hour)
	for name, c := range map[string]struct {
		now, written         time.Time
		known, minimum, want model.Revision
		refused              string
	}{
		"the clock":                 {now: now, written: hourAgo, known: 31, want: clock},
		"a low minimum":             {now: now, minimum: 5, want: clock},
		"a high minimum":            {now: now, minimum: clock + 5, want: clock + 5},
		"data ahead of the clock":   {now: now, written: hourAgo, known: 2 * clock, want: 2*clock + 1 + 3600e6},
		"the same, of unknown age":  {now: now, written: unknown, known: 2 * clock, want: 2*clock + 1},
		"a clock slightly behind":   {now: now, written: now.Add(time.Second), want: clock},
		"a clock before the data":   {now: hourAgo, written: now, refused: "clock"},
		"the same, with a minimum":  {now: hourAgo, written: now, minimum: clock, want: clock},
		"a clock that is not set":   {now: time.Unix(100, 0), refused: "clock"},
		"a clock in the far future": {now: now.AddDate(300, 0, 0), refused: "revision"},
		"the highest minimum":       {now: now, minimum: MaxFloor, want: MaxFloor},
		"a minimum above that":      {now: now, minimum: MaxFloor + 1, refused: "revision"},
		"the highest revision":      {now: now, known: 1<<64 - 1, refused: "revision"},
	} {
		floor, err := Floor(c.now, c.written, c.known, c.minimum)
		if c.refused == "" {
			require.NoError(t, err, name)
			require.Equal(t, c.want, floor, name)
			continue
		}
		var invalid *model.InvalidError
		require.ErrorAs(t, err, &invalid, name)
		require.Equal(t, c.refused, invalid.Field, name)
	}
}

func TestGapsNeverForgetASkippedRevision(t *testing.T) {
	var gaps Gaps
	for i := range model.Revision(MaxGaps + 2) {
		before := gaps
		gaps = gaps.With(Gap{Last: 100*i + 10, Floor: 100 * (i + 1)})
		require.False(t, before.Has(100*i+11), "the earlier list is unchanged")
	}
	require.Len(t, gaps, MaxGaps)
	for i := range model.Revision(MaxGaps + 2) {
		require.True(t, gaps.Has(100*i+11) && gaps.Has(100*i+99), i)
		merged := i == 1 || i == 2
		require.Equal(t, merged, gaps.Has(100*i), i)
		require.Equal(t, merged, gaps.Has(100*i+10), i)
	}
}
