package replica

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// tickFor lets a number of election timeouts pass, and calls each after every tick.
func (h *handNode) tickFor(timeouts time.Duration, each func()) {
	for range timeouts * h.Opts.ElectionTimeout / h.Opts.TickInterval {
		h.tick()
		h.settle()
		each()
	}
}

func TestACutOffFollowerStopsWaitingForCommittedEntries(t *testing.T) {
	h, w, g := follows(t)
	write, err := startAppend(g, AppendOptions{Forward: true}, []byte("x"))
	require.NoError(t, err)
	h.settle()
	w.answer(t, h, func(a *callHead) { a.kind, a.done = callDone, model.Proposed{Index: 3, Term: 1} }, "")
	var reads request.ReadQueue
	read, err := reads.Join()
	require.NoError(t, err)
	require.True(t, h.r.readWaiting.AddBatch(reads.Take(0), 3, &h.r.progress.applied))

	h.tickFor(outcomeTimeouts+3, func() {})
	_, _, err = write.Poll()
	require.ErrorIs(t, err, config.ErrUncertain)
	require.NotErrorIs(t, err, config.ErrNotLeader)
	require.True(t, read.IsDone())
	_, err = read.Wait(t.Context())
	require.ErrorIs(t, err, config.ErrNotLeader)
}

func TestACallOutlastsABriefSilenceOfItsLeader(t *testing.T) {
	h, w, g := follows(t)
	write, err := startAppend(g, AppendOptions{Forward: true}, []byte("x"))
	require.NoError(t, err)
	h.tickFor(3, func() {})
	require.Equal(t, raft.None, g.Role().Leader)

	h.tickFor(outcomeTimeouts+1, func() {
		h.say(raft.Message{Type: raft.MsgHeartbeat, From: "n3", Term: 1, Commit: 2})
	})
	w.answer(t, h, func(a *callHead) { a.kind, a.done = callDone, model.Proposed{Index: 2, Term: 1} }, "")
	_, known, err := write.Poll()
	require.True(t, known)
	require.NoError(t, err)
}

func TestACallThatNeverLeftForALostLeaderDidNothing(t *testing.T) {
	h, w, g := follows(t)
	write, err := startAppend(g, AppendOptions{Forward: true}, []byte("x"))
	require.NoError(t, err)
	h.r.calls.abandon("n3", 1)
	h.settle()
	_, _, err = write.Poll()
	require.ErrorIs(t, err, config.ErrNotLeader)
	require.NotErrorIs(t, err, config.ErrUncertain)
	require.Empty(t, w.sent)
}
