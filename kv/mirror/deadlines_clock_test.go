package mirror

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestEntriesReturnWhenTheClockGoesBack(t *testing.T) {
	due := time.Unix(1000, 0)
	r := &record[string, int]{entry: Entry[string, int]{Key: "a"}, deadline: due}
	f := follower[string, int]{tree: newTree[string, int]()}
	f.put("a", r)
	ahead := (&Snapshot[string, int]{tree: f.tree, deadlines: f.deadlines}).at(due)
	require.Zero(t, ahead.Len())
	require.NotNil(t, ahead.deadlines.nextCheck())
	back := ahead.at(due.Add(-time.Nanosecond))
	require.Equal(t, 1, back.Len())
	require.Equal(t, []Change[string, int]{{Key: "a", New: &r.entry}}, back.ChangesSince(ahead))
}
