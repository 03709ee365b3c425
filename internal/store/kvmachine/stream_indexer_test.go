package kvmachine

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
)

// leader drives the schedule of index entries as a node does.
type leader struct {
	*logged
	schedule indexSchedule
	now      time.Duration
	term     node.Term
	// full refuses the entries that a full disk does. applied counts the others.
	full    bool
	applied int
}

func (l *leader) run(d time.Duration) {
	for end := l.now + d; l.now < end; {
		entry, wait := l.schedule.entry(l.streams, func() time.Duration { return l.now }, l.term, 1<<20)
		switch {
		case entry != nil && (!l.full || l.Releases(entry)):
			require.Nil(l.t, l.do(entry))
			l.applied++
		case wait == 0:
			l.now = end
		default:
			l.now = min(l.now+wait, end)
		}
	}
}

func TestRowsAreIndexedWhenTheyAreManyOrOld(t *testing.T) {
	t.Parallel()
	l := &leader{logged: newLogged(t), term: 1}
	TuneStreams(l.Machine, StreamTuning{IndexRows: 3})
	l.run(time.Hour)
	require.Zero(t, l.applied, "a store without messages is left alone")
	pendingAfter := func(d time.Duration, ops ...model.Op) uint64 {
		l.ops(ops...)
		l.run(d)
		return StreamTotals(l.Machine).Pending
	}
	require.Zero(t, pendingAfter(1, appendTo("s", "")))
	require.EqualValues(t, 2, pendingAfter(time.Millisecond, appendTo("s", ""), appendTo("t", "")))
	require.Zero(t, pendingAfter(1, appendTo("s", "")))
	require.Zero(t, pendingAfter(time.Second+time.Millisecond, appendTo("s", "")))
}

func TestAnIndexEntryKeepsToItsSize(t *testing.T) {
	t.Parallel()
	l := newLogged(t)
	for i := range 300 {
		l.ops(appendTo(fmt.Sprint(i%40), ""))
	}
	for StreamTotals(l.Machine).Pending > 0 {
		entry := l.indexEntry(1, 500)
		require.LessOrEqual(t, len(entry), 500)
		require.Nil(t, l.do(entry))
	}
}

func TestMessagesAgeOnlyByTheLeadersMonotonicClocks(t *testing.T) {
	t.Parallel()
	l := &leader{logged: newLogged(t), term: 1, now: 1000 * time.Hour}
	l.ops(model.SetRetention("s", model.Retention{KeepFor: time.Hour}), appendTo("s", ""))
	l.run(30 * time.Minute)
	l.term, l.now = 2, 5000*time.Hour
	l.run(30 * time.Minute)
	require.Zero(t, l.info("s").First)
	l.run(expiryTick + 3*time.Second)
	require.EqualValues(t, 1, l.info("s").First)
	applied := l.applied
	require.Less(t, applied, 100)
	l.run(time.Hour)
	require.Equal(t, applied, l.applied, "the clock has stopped")
}

func TestMessagesExpireOnAFullDisk(t *testing.T) {
	t.Parallel()
	l := &leader{logged: newLogged(t), term: 1}
	l.ops(model.SetDefaultRetention(model.Retention{KeepFor: 10 * time.Minute}))
	for i := range 200 {
		l.ops(appendTo(fmt.Sprint(i), ""))
		l.run(2 * time.Second)
	}
	l.ops(appendTo("pending", ""))
	l.full, l.applied = true, 0
	l.run(30 * time.Minute)
	require.Zero(t, l.FirstRetained(), "the pending message has expired too")
	require.Less(t, l.applied, 12, "most of the reserve is left")
	l.full = false
	l.run(2 * time.Second)
	require.Zero(t, StreamTotals(l.Machine).Pending)

	releasing := entryOf(model.DeleteStream("s"), model.SetRetention("t", model.Retention{}))
	require.True(t, l.Releases(InSession(releasing, 7, 1, 1)))
	for _, body := range [][]byte{nil, entryOf(), entryOf(model.DeleteStream("s"), appendTo("s", "")), AppendClock(nil, 1),
		AppendTxn(nil, model.Do(model.DeleteStream("s")).Else(model.Put([]byte("k"), nil)))} {
		require.False(t, l.Releases(body))
	}
}

func TestAnIndexEntryIsMadeAgainAfterAMove(t *testing.T) {
	t.Parallel()
	l := &leader{logged: newLogged(t), term: 1}
	l.format = FormatMoves
	l.ops(appendTo("s", "indexed"))
	l.run(2 * time.Second)
	l.ops(appendTo("s", "pending"))
	l.full = true // The entry is made, but not applied.
	l.run(2 * time.Second)

	mover := streamMover{queue: []string{"s"}}
	entry, err := mover.copy(l.Machine, l, l.Applied(), 1<<20)
	require.NoError(t, err)
	require.Nil(t, l.do(entry))
	entry, err = mover.index(l.Machine, l, l.Applied(), l.entries[l.Applied()-1].Position)
	require.NoError(t, err)
	require.Nil(t, l.do(entry))

	l.full = false
	l.run(2 * time.Second)
	require.Zero(t, StreamTotals(l.Machine).Pending)
}
