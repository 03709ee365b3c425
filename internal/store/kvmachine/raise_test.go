package kvmachine

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/backup/revisions"
	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/store/watch"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

func TestARaiseEndsEveryEarlierWatch(t *testing.T) {
	f := newFed(t)
	f.put("a", 0)
	watchFrom := func(revision model.Revision) (*watch.Watcher, *bool) {
		woken := new(bool)
		w, err := f.Watch(model.WatchOptions{Prefix: []byte("w"), Revision: revision}, func() { *woken = true })
		require.NoError(t, err)
		_, ok, err := w.Next()
		require.True(t, !ok && err == nil)
		return w, woken
	}
	idle, idleWoken := watchFrom(2)
	ahead, aheadWoken := watchFrom(60) // It has seen the lost cluster.
	entries := []statemachine.Entry{
		{Index: 2, Format: FormatRaise, Body: AppendRaise(nil, 1000)},
		{Index: 3, Format: FormatRaise, Body: AppendPut(nil, []byte("w"), nil)},
	}
	require.NoError(t, f.Apply(entries, 3, make([]statemachine.Result, 2)))
	require.True(t, *idleWoken && *aheadWoken)
	for _, w := range []*watch.Watcher{idle, ahead} {
		_, _, err := w.Next()
		require.ErrorIs(t, err, model.ErrCompacted)
	}

	again, err := f.Watch(model.WatchOptions{Revision: 1000, Previous: true}, func() {})
	require.NoError(t, err, "a watch can start at the revision that the error names")
	batch, _, err := again.Next()
	require.NoError(t, err)
	require.Len(t, batch.Events, 1)
	require.EqualValues(t, 1001, batch.Events[0].Item.ModRevision)
	f.put("w", 0)
	batch, _, err = again.Next()
	require.NoError(t, err)
	require.Len(t, batch.Events, 1, "the changes of the raise's batch are not published again")
}

func TestARaiseIsRefusedBelowItsFormatOrOutOfRange(t *testing.T) {
	f := newFed(t)
	seen := AppendTxn(nil, model.If(kvop.StreamSeen("s", 1)).Then(model.Append("s", nil)))
	for _, body := range [][]byte{AppendRaise(nil, 1000), seen} {
		entry := statemachine.Entry{Index: f.Applied() + 1, Format: FormatRaise - 1, Body: body}
		results := make([]statemachine.Result, 1)
		require.NoError(t, f.Apply([]statemachine.Entry{entry}, entry.Index, results))
		require.ErrorIs(t, results[0].Data.(error), model.ErrUnsupported)
	}
	for _, floor := range []model.Revision{0, revisions.MaxFloor + 1} {
		require.IsType(t, &model.InvalidError{}, f.do(AppendRaise(nil, floor)).Data)
	}
	require.Zero(t, f.Revision())
}

// A store that a minimum has put ahead of the clock may have gone on for an hour after its backup.
func TestARaiseKeepsTheLeadOverTheClock(t *testing.T) {
	f := newFed(t)
	raise := func(at time.Duration, floor model.Revision) uint64 {
		entry := statemachine.Entry{
			Index: f.Applied() + 1, Time: int64(at), Format: FormatRaise, Body: AppendRaise(nil, floor),
		}
		results := make([]statemachine.Result, 1)
		require.NoError(t, f.Apply([]statemachine.Entry{entry}, entry.Index, results))
		return results[0].Value
	}
	require.EqualValues(t, 1e6, raise(2*time.Second, 1e6))
	require.EqualValues(t, 3e6, raise(4*time.Second, 3e6))
	require.EqualValues(t, 1e15, raise(5*time.Second, 1e15))
	require.EqualValues(t, 1e15+3600e6, raise(5*time.Second+time.Hour, 3605e6))
}
