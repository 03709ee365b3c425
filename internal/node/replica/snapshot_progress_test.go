package replica

import (
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/nodetest"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// reportCatcher is a transport that keeps the heads of progress frames.
type reportCatcher struct {
	nodetest.Transport
	heads map[raft.NodeID][][]byte
}

func (c *reportCatcher) Send(to raft.NodeID, _ transport.Class, frames []transport.Frame) error {
	for _, f := range frames {
		if f.Kind == kindProgress {
			c.heads[to] = append(c.heads[to], f.Head)
		}
	}
	return nil
}

// tickWith ticks for a time, and calls each before every tick.
func (h *handNode) tickWith(d time.Duration, each func()) {
	for range d / h.Opts.TickInterval {
		each()
		h.tick()
		h.settle()
	}
}

func TestALeaderReportsASnapshotWhileItsWriteIsHeld(t *testing.T) {
	g := handStore()
	g.Factory = counters{ballast: slices.Repeat([][]byte{make([]byte, stretchBytes)}, 4)}
	h := newHandNode(t, 3, g)
	h.lead()
	var log strings.Builder
	h.r.Log = slog.New(slog.NewTextHandler(&log, nil))
	sent := &reportCatcher{heads: map[raft.NodeID][][]byte{}}
	h.Links.Transport = sent
	const reports = 2 * logEveryReports
	var written uint64
	h.r.apply.machine.(*counter).slow = func() {
		if now := h.r.snapshots.progress.written.Load(); written == 0 && now >= 2*stretchBytes {
			written = now
			h.tickWith(reports*progressInterval, h.acked)
		}
	}
	h.snapshots.offer(h.r, "n3", h.r.roles.load().Term)
	h.settle()
	h.clock.Now += pauseFactor * reports * progressInterval // the pause after that slow write
	h.tickWith(3*progressInterval, h.acked)

	require.Len(t, sent.heads, 1, "only the peer that waits is told")
	require.Len(t, sent.heads["n3"], reports, "the reports end with the snapshot")
	last := snapshotReport{step: stepWriting, number: reports - 1, done: written}
	require.Equal(t, last.encode(g.ID), sent.heads["n3"][reports-1])
	require.Equal(t, 2, strings.Count(log.String(), `msg="writing a snapshot" progress="2.0 MiB so far" peers=[n3]`))
}

func TestAFollowerShowsOnlyItsLeadersCurrentReport(t *testing.T) {
	h := newHandNode(t, 3, handStore())
	heartbeat := func() { h.say(raft.Message{Type: raft.MsgHeartbeat, From: "n2", Term: 1}) }
	heartbeat()
	h.settle()
	h.r.lag.leaderCommit.Store(100)
	receive := func(from raft.NodeID, head []byte) string {
		h.receiver.Receive(from, transport.Image, kindProgress, head, nil)
		return h.r.lag.copying().Error()
	}
	const unknown = "waiting for the leader's log or snapshot, 0.0 MiB so far"
	report := snapshotReport{step: stepWriting, done: 3 << 20}
	head := report.encode(h.r.opts.ID)
	require.Equal(t, unknown, receive("n3", head), "not the leader")
	require.Equal(t, unknown, receive("n2", head[:len(head)-1]), "too short")
	require.Equal(t, unknown, receive("n2", report.encode(99)), "another group")
	later := snapshotReport{step: stepLoading + 1, number: logEveryReports - 1}
	require.Equal(t, unknown, receive("n2", later.encode(h.r.opts.ID)), "a step of a later release")

	require.Equal(t, "waiting for the leader to write a snapshot, 3.0 MiB so far",
		receive("n2", append(head, "a field of a later release"...)))
	h.tickWith(reportLasts, heartbeat)
	require.EqualError(t, h.r.lag.copying(), unknown, "the snapshot may have failed")
}
