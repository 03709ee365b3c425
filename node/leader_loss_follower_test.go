package node

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/raft"
)

// tickFor lets a number of election timeouts pass, and calls each after every tick.
func (h *handNode) tickFor(timeouts time.Duration, each func()) {
	for range timeouts * h.opts.ElectionTimeout / h.opts.TickInterval {
		h.tick()
		h.settle()
		each()
	}
}

func TestACutOffFollowerStopsWaitingForCommittedEntries(t *testing.T) {
	h, w, g := follows(t)
	write, err := StartAppend(g, AppendOptions{Forward: true}, []byte("x"))
	require.NoError(t, err)
	h.settle()
	w.answer(t, h, func(a *callHead) { a.kind, a.done = callDone, Proposed{Index: 3, Term: 1} }, "")
	read := &readBatch{reads: 1, done: make(chan struct{})}
	require.True(t, h.r.readWaiting.wait(readWait{index: 3, batch: read, servableElsewhere: true}, &h.r.progress.applied))

	h.tickFor(outcomeTimeouts+3, func() {})
	_, _, err = write.Poll()
	require.ErrorIs(t, err, ErrUncertain)
	require.NotErrorIs(t, err, ErrNotLeader)
	require.ErrorIs(t, read.err, ErrNotLeader)
}

func TestACallOutlastsABriefSilenceOfItsLeader(t *testing.T) {
	h, w, g := follows(t)
	write, err := StartAppend(g, AppendOptions{Forward: true}, []byte("x"))
	require.NoError(t, err)
	h.tickFor(3, func() {})
	require.Equal(t, raft.None, g.Role().Leader)

	h.tickFor(outcomeTimeouts+1, func() {
		h.say(raft.Message{Type: raft.MsgHeartbeat, From: "n3", Term: 1, Commit: 2})
	})
	w.answer(t, h, func(a *callHead) { a.kind, a.done = callDone, Proposed{Index: 2, Term: 1} }, "")
	_, known, err := write.Poll()
	require.True(t, known)
	require.NoError(t, err)
}

func TestACallThatNeverLeftForALostLeaderDidNothing(t *testing.T) {
	h, w, g := follows(t)
	write, err := StartAppend(g, AppendOptions{Forward: true}, []byte("x"))
	require.NoError(t, err)
	h.r.calls.abandon("n3", 1)
	h.settle()
	_, _, err = write.Poll()
	require.ErrorIs(t, err, ErrNotLeader)
	require.NotErrorIs(t, err, ErrUncertain)
	require.Empty(t, w.sent)
}
