package replica

import (
	"errors"
	"math"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/nodetest"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/raft"
)

// A trim whose new base finds no space is what may make some: it is tried again without another
// one.
func TestATrimThatFindsNoSpaceIsRepeated(t *testing.T) {
	g := nodetest.Log()
	g.KeepBytes = 1 << 16
	h := newHandNode(t, 1, g)
	h.lead()
	remove := h.disk.Inject(disk.Fault{Ops: []disk.OpKind{disk.OpWrite}, Path: "base-*", Err: fs.ErrNoSpace})
	for range 60 {
		h.submit(string(make([]byte, 4000)))
		h.settle()
	}
	ticks := func() {
		for range 3 * retentionTicks {
			h.tick()
			h.settle()
		}
	}
	ticks()
	require.NoError(t, h.r.roles.load().Err)
	require.Zero(t, h.r.Ledger.Base().ID.Index)
	require.NotZero(t, h.r.driver.retention.target, "a trim is committed")
	remove()
	ticks()
	require.NotZero(t, h.r.Ledger.Base().ID.Index)
	require.False(t, h.r.driver.retention.retry)
}

// A trim that asks for more than what lies below it removes nothing that is not committed.
func TestATrimDoesNotReachBeyondItself(t *testing.T) {
	h := newHandNode(t, 3, nodetest.Log())
	m, records := h.appended(1, 0, 0, slices.Concat([]raft.Kind{raft.KindTrim},
		slices.Repeat([]raft.Kind{raft.KindData}, 60))...)
	h.say(m, records...)
	h.settle()
	h.say(raft.Message{Type: raft.MsgHeartbeat, From: "n3", Term: 1, Commit: 1})
	h.settle()
	require.NoError(t, h.r.roles.load().Err)
	require.Equal(t, uint64(1), h.r.progress.commit.Load())
	require.LessOrEqual(t, h.r.Ledger.Base().ID.Index, raft.Index(1))
	require.Equal(t, uint64(61), h.r.progress.synced.Load())
}

// A trim that an earlier leader has committed knows nothing of the snapshots that this one sends.
func TestACommittedTrimWaitsForWhoGetsASnapshot(t *testing.T) {
	g := eager()
	g.SegmentSize, g.KeepBytes = 1<<16, 1<<30
	h := newHandNode(t, 3, g)
	h.lead()
	write := func() {
		for range 30 {
			h.submit(string(make([]byte, 8000)))
			h.settle()
			h.acked()
		}
	}
	write()
	h.snapshots.offer(h.r, "n2", h.r.roles.load().Term)
	h.settle()
	sent := raft.Index(h.r.snapshots.sending.Load())
	require.NotZero(t, sent)
	write()
	require.Greater(t, h.r.snapshots.newest().index, sent)
	h.r.driver.retention.target = h.r.snapshots.newest().index
	h.r.driver.retention.trimHead()
	h.settle()
	require.LessOrEqual(t, h.r.Ledger.Base().ID.Index, sent)
	h.snapshots.disconnected("n2")
	h.settle()
	require.Greater(t, h.r.Ledger.Base().ID.Index, sent)
}

// Reads that no round confirms are bounded, and end with the leadership.
func TestUnansweredReadsAreBounded(t *testing.T) {
	t.Parallel()
	h := newHandNode(t, 3, nodetest.Log())
	h.lead()
	var reads []*request.Pending
	refused := 0
	for range 3 * request.MaxReads {
		p, err := (&Group{h.r}).SubmitRead()
		require.NoError(t, err)
		if reads = append(reads, p); len(reads)%1000 == 0 {
			h.raftLoops[0].loop.Turn()
			require.LessOrEqual(t, h.r.driver.rounds.reads, request.MaxReads)
		}
	}
	h.say(raft.Message{Type: raft.MsgHeartbeat, From: "n3", Term: 2})
	for h.raftLoops[0].loop.Ready() { // those that have gathered are the next leader's
		h.raftLoops[0].loop.Turn()
	}
	h.say(raft.Message{Type: raft.MsgHeartbeat, From: "n2", Term: 3})
	h.raftLoops[0].loop.Turn()
	for _, p := range reads {
		_, known, err := p.Poll()
		require.True(t, known)
		if errors.Is(err, config.ErrBusy) {
			refused++
			continue
		}
		require.ErrorAs(t, err, new(*raft.NotLeaderError))
	}
	require.GreaterOrEqual(t, refused, request.MaxReads)
	require.Zero(t, h.r.driver.rounds.reads)
}

// A store's leader asks for the trim that was not possible when its newest snapshot was made: the
// next snapshot may be far away.
func TestATrimNeedNotWaitForTheNextSnapshot(t *testing.T) {
	g := eager()
	g.KeepBytes = 1
	open := func() (h *handNode, trimmed func() bool) {
		h = newHandNode(t, 3, g)
		return h, func() bool {
			for range 2 * retentionTicks {
				h.tick()
				h.settle()
				h.acked()
			}
			return h.r.Ledger.Base().ID.Index+30 > h.r.snapshots.newest().index // two segments stay
		}
	}

	h, trimmed := open()
	write := func() {
		for range 30 {
			h.submit(string(make([]byte, 8000)))
			h.settle()
			h.acked()
		}
	}
	h.lead()
	write()
	h.snapshots.offer(h.r, "n2", h.r.roles.load().Term)
	h.settle()
	write()
	h.r.opts.ImageEveryEntries = math.MaxInt64
	require.False(t, trimmed(), "a peer needs the log above an older snapshot")
	h.snapshots.disconnected("n2")
	require.True(t, trimmed())

	h, trimmed = open()
	m, records := h.appended(1, 0, 60, slices.Repeat([]raft.Kind{raft.KindData}, 60)...)
	h.say(m, records...)
	h.settle()
	require.EqualValues(t, 60, h.r.snapshots.newest().index)
	h.r.opts.ImageEveryEntries = math.MaxInt64
	h.lead()
	require.True(t, trimmed(), "the leader of then has proposed none")
}

// A leader trims by its own newest snapshot. A follower whose snapshot is older has to keep the
// entries after that one: a restart rebuilds its state from them.
func TestFollowerKeepsTheLogAfterItsOwnSnapshot(t *testing.T) {
	h := newHandNode(t, 3, eager())
	receive := func(prev raft.Index, kinds ...raft.Kind) {
		m, records := h.appended(1, prev, prev+raft.Index(len(kinds)), kinds...)
		h.say(m, records...)
		h.settle()
	}
	data := slices.Repeat([]raft.Kind{raft.KindData}, 60)
	receive(0, data...)
	require.EqualValues(t, 60, h.r.snapshots.newest().index)

	h.r.opts.ImageEveryEntries = math.MaxInt64
	receive(60, data...)
	receive(120, raft.KindTrim) // it allows removing all entries before it
	require.EqualValues(t, 121, h.r.progress.commit.Load())
	require.EqualValues(t, 60, h.r.snapshots.newest().index)
	base := h.r.Ledger.Base().ID.Index
	require.NotZero(t, base, "what the snapshot covers is removed")
	require.LessOrEqual(t, base, raft.Index(60))
}
