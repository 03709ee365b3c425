package campaign

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/chaos/history"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

func batchOf(upTo model.Revision, revisions ...model.Revision) model.WatchBatch {
	b := model.WatchBatch{Revision: upTo}
	for _, r := range revisions {
		b.Events = append(b.Events, model.Event{Item: model.Item{Key: []byte("g/k"), Value: []byte{byte(r)}, ModRevision: r}})
	}
	return b
}

// TestWatchersBite checks that a batch that a watcher must not receive is a violation.
func TestWatchersBite(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		batches []model.WatchBatch
		some    bool // it watches some keys, and another one all
		want    string
	}{
		"all is well":             {batches: []model.WatchBatch{batchOf(0), batchOf(2, 1, 1, 2), batchOf(2), batchOf(3, 3)}},
		"a gap":                   {batches: []model.WatchBatch{batchOf(3, 1, 3)}, want: "gets revision 3 in a batch up to 3; expected 2"},
		"twice":                   {batches: []model.WatchBatch{batchOf(1, 1), batchOf(2, 1, 2)}, want: "gets revision 1 in a batch up to 2; expected 2"},
		"half a revision":         {batches: []model.WatchBatch{batchOf(1, 1), batchOf(1, 1)}, want: "gets revision 1 in a batch up to 1; expected 2"},
		"progress too early":      {batches: []model.WatchBatch{batchOf(1, 1), batchOf(2)}, want: "everything up to revision 2, and has nothing of 2"},
		"some keys, well":         {some: true, batches: []model.WatchBatch{batchOf(1, 1), batchOf(3, 2, 3)}},
		"some keys, a gap":        {some: true, batches: []model.WatchBatch{batchOf(1, 1), batchOf(3, 3)}, want: "gets [] of revision 2"},
		"some keys, out of order": {some: true, batches: []model.WatchBatch{batchOf(3, 1, 3, 2)}, want: "gets revision 2 in a batch up to 3; expected 4"},
	} {
		t.Run(name, func(t *testing.T) {
			x := &watchers{workload: &workload{tally: newTally()}, changes: map[uint64][]history.Item{}}
			fresh := func(prefix string) *watcher {
				return &watcher{watchers: x, prefix: prefix, next: 1, got: map[uint64][]history.Item{}, missed: map[uint64]bool{}}
			}
			w := fresh("")
			if c.some {
				all := batchOf(3, 1, 2, 3)
				w.take(&all)
				w = fresh(generations)
			}
			for i := range c.batches {
				w.take(&c.batches[i])
			}
			w.compare()
			if c.want == "" {
				require.Empty(t, x.tally.violations)
				return
			}
			require.NotEmpty(t, x.tally.violations)
			require.Contains(t, x.tally.violations[0], c.want)
		})
	}
}

// TestPassed checks that time counts for leases between writes of one leader, if that leader has
// committed more writes after them.
func TestPassed(t *testing.T) {
	t.Parallel()
	l := &leaseClock{}
	for i, term := range []uint64{1, 1, 1, 1, 1, 1, 1, 1, 1, 0, 2, 2, 2, 2, 2, 2, 2, 2, 2, 2} {
		l.beats = append(l.beats, beat{time.Duration(i), term})
	}
	require.Equal(t, 2*time.Duration(1)+3*time.Duration(1), l.passed(0))
	require.Equal(t, 3*time.Duration(1), l.passed(5))
	require.Zero(t, l.passed(15))
	for i := 3; i < len(l.beats); i++ {
		l.beats[i].at += time.Second
	}
	require.Equal(t, 3*time.Duration(1), l.passed(0), "a stall does not count, nor the time around it")
}
