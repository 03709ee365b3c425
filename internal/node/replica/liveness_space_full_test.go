package replica

import (
	"bytes"
	"context"
	"math"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/nodetest"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/raft"
)

// A follower on a full device takes in what is no data as long as it can: the entry that opens a
// term, and the trim that makes space.
func TestAFullFollowerTakesWhatIsNoData(t *testing.T) {
	h := newHandNode(t, 3, nodetest.Log())
	h.disk.SetCapacity(h.disk.Used())
	for before := raft.Index(1); before != h.r.Ledger.Last().Index; {
		before = h.r.Ledger.Last().Index
		m, records := h.appended(1, before, 0, raft.KindData)
		h.say(m, records...)
		h.settle()
	}
	require.True(t, h.r.space.full.Load())
	for left := true; left; {
		left = h.r.Ledger.Room(0) >= raft.RecordHeaderSize
		m, records := h.appended(2, h.r.Ledger.Last().Index, 0, raft.KindEmpty)
		h.say(m, records...)
		h.settle()
		require.Equal(t, m.Last, h.r.Ledger.Last())
		require.Equal(t, uint64(m.Last.Index), h.r.progress.synced.Load())
	}
	require.NoError(t, h.r.roles.load().Err)
}

// The device fills up while the Raft loop appends what the core has just accepted: that waits for
// space, and the replica works on.
func TestTheDiskFillsDuringAnAppend(t *testing.T) {
	h := newHandNode(t, 1, nodetest.Log())
	h.lead()
	body := strings.Repeat("x", 12<<10)
	h.submit(body)
	h.submit(body)
	h.raftLoops[0].loop.Turn()
	h.syncer.Loop.Turn()
	h.raftLoops[0].loop.Turn()
	h.applier.loop.Turn()
	p := h.submit(body)
	h.clock.OnWall = func() {
		h.disk.SetCapacity(h.disk.Used())
		for h.provisioner.loop.Ready() {
			h.provisioner.loop.Turn()
		}
		require.True(t, h.r.space.full.Load())
	}
	h.raftLoops[0].loop.Turn()
	require.Nil(t, h.clock.OnWall, "nothing was appended")
	h.settle()
	require.NoError(t, h.r.roles.load().Err)
	_, known, _ := p.Poll()
	require.False(t, known)

	h.disk.SetCapacity(0)
	for range 32 {
		h.tick()
		h.settle()
	}
	_, known, err := p.Poll()
	require.True(t, known)
	require.NoError(t, err)
}

// An entry may be larger than what one turn takes in.
func TestALargeEntryIsTaken(t *testing.T) {
	h := newHandNode(t, 1, config.GroupOptions{ID: 1, Name: "log", SegmentSize: 64 << 20})
	h.lead()
	g := &Group{h.r}
	small := h.submit("small")
	body := bytes.Repeat([]byte("x"), turnBytes)
	require.Less(t, len(body), g.MaxBody())
	large, err := startAppend(g, AppendOptions{}, body)
	require.NoError(t, err)
	h.settle()
	for _, p := range []*request.Pending{small, large} {
		_, known, err := p.Poll()
		require.True(t, known)
		require.NoError(t, err)
	}
}

// However large a group's segments are, an entry fits a frame.
func TestAnEntryFitsAFrame(t *testing.T) {
	h := newHandNode(t, 1, config.GroupOptions{ID: 1, Name: "log", SegmentSize: 1 << 30})
	require.Equal(t, maxEntryBytes-raft.RecordHeaderSize, (&Group{h.r}).MaxBody())
}

// A cancelled wait for an index leaks nothing.
func TestWaitsThatAreGivenUpAreForgotten(t *testing.T) {
	h := newHandNode(t, 1, nodetest.Log())
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	for range 100 {
		require.ErrorIs(t, (&Group{h.r}).WaitApplied(ctx, 1000), context.Canceled)
	}
	require.Zero(t, h.r.readWaiting.Count())
}

// There are file systems that need space even to write over what is there. What a flush has no
// space for is flushed when there is some.
func TestAFlushWaitsForSpace(t *testing.T) {
	for _, file := range []string{"GROUP", "*.seg"} {
		t.Run(file, func(t *testing.T) {
			h := newHandNode(t, 3, nodetest.Log())
			h.lead()
			remove := h.disk.Inject(disk.Fault{Ops: []disk.OpKind{disk.OpWrite}, Path: file, Err: fs.ErrNoSpace})
			m, records := h.appended(5, h.r.Ledger.Last().Index, 0, raft.KindEmpty)
			h.say(m, records...)
			before := h.r.progress.synced.Load()
			for range 40 {
				h.tick()
				h.settle()
			}
			require.NoError(t, h.r.roles.load().Err)
			require.Equal(t, before, h.r.progress.synced.Load(), "nothing of it is durable")
			remove()
			for range 40 {
				h.tick()
				h.settle()
			}
			require.NoError(t, h.r.roles.load().Err)
			require.Equal(t, uint64(m.Last.Index), h.r.progress.synced.Load())
			require.False(t, h.r.space.full.Load())
		})
	}
}

// While the device is full, segments that were trimmed are removed, and writes go on with the space
// that they took.
func TestATrimMakesSpaceOnAFullDisk(t *testing.T) {
	h := newHandNode(t, 1, nodetest.Log())
	h.lead()
	for h.r.Ledger.End() < 20<<16 {
		h.submit(strings.Repeat("x", 8000))
		h.settle()
	}
	h.disk.SetCapacity(h.disk.Used())
	for err := error(nil); err == nil; {
		p := h.submit(strings.Repeat("x", 8000))
		h.settle()
		_, _, err = p.Poll()
	}
	require.NoError(t, h.Close())

	g := nodetest.Log()
	g.KeepBytes = 2 << 16 // as docs/operations/disk-space.md says
	h.open(1, g, false)
	h.lead()
	for h.r.space.full.Load() || h.r.Ledger.Base().ID.Index == 0 {
		h.tick()
		h.settle()
	}
	p := h.submit(strings.Repeat("x", 8000))
	h.settle()
	_, known, err := p.Poll()
	require.True(t, known)
	require.NoError(t, err)
	require.Less(t, h.disk.Used(), uint64(10<<16))
}

// A write waits for space on a follower, and a trim that is queued after it frees some.
func TestATrimMakesSpaceForAWriteThatWaits(t *testing.T) {
	h := newHandNode(t, 3, nodetest.Log())
	follow := func(kinds ...raft.Kind) {
		last := h.r.Ledger.Last().Index
		m, records := h.appended(1, last, last, kinds...)
		h.say(m, records...)
		h.raftLoops[0].loop.Turn()
	}
	for h.r.Ledger.End() < 20<<16 {
		follow(raft.KindData)
		h.settle()
	}
	h.disk.SetCapacity(h.disk.Used())
	for range 60 {
		follow(raft.KindData)
	}
	h.settle()
	require.Less(t, h.r.progress.synced.Load(), uint64(h.r.Ledger.Last().Index))
	follow(raft.KindTrim)
	follow()
	for range 40 {
		h.tick()
		h.settle()
	}
	require.NoError(t, h.r.roles.load().Err)
	require.Equal(t, uint64(h.r.Ledger.Last().Index), h.r.progress.synced.Load())
	require.False(t, h.r.space.full.Load())
}

// A write waits for space on a follower, and its leader goes on asking how far it is: the answers,
// which can't leave before the write, don't pile up.
func TestAnswersBehindAWriteWithoutSpaceDoNotPileUp(t *testing.T) {
	h := newHandNode(t, 3, config.GroupOptions{ID: 1, Name: "log", SegmentSize: 16 << 20})
	h.disk.SetCapacity(h.disk.Used())
	for range 30 {
		last := h.r.Ledger.Last().Index
		m, records := h.appended(1, last, last, raft.KindData)
		h.say(m, records...)
		h.raftLoops[0].loop.Turn()
	}
	h.settle()
	require.True(t, h.r.space.full.Load())
	last := h.r.Ledger.Last().Index
	probe, _ := h.appended(1, last, 0)
	limit := fillQueue(h.otherLog())
	for range 2 * limit {
		h.say(probe)
		h.settle()
	}
	longest := 0 // The syncer takes the whole queue at once.
	h.Opts.Hooks.Flushed = func(_ raft.GroupID, batches int, _ time.Duration) { longest = max(longest, batches) }
	h.disk.SetCapacity(0)
	for h.r.progress.synced.Load() < uint64(last) {
		h.tick()
		h.settle()
	}
	require.Greater(t, longest, limit/2, "the answers have waited for the write")
	require.LessOrEqual(t, longest, limit)
	require.NoError(t, h.r.roles.load().Err)
}

// A sidecar can be made again from its segment: a replica does not stop because one could not be
// written.
func TestAFailureToTidyUpStopsNobody(t *testing.T) {
	h := newHandNode(t, 1, nodetest.Log())
	h.lead()
	remove := h.disk.Inject(disk.Fault{Ops: []disk.OpKind{disk.OpCreate}, Path: "*.idx.tmp", Err: syscall.EMFILE})
	grow := func() {
		for end := h.r.Ledger.End() + 3<<16; h.r.Ledger.End() < end; {
			h.submit(strings.Repeat("x", 8000))
			h.settle()
		}
	}
	grow()
	require.NoError(t, h.r.roles.load().Err)
	require.True(t, h.r.provision.cleanupFailed)
	remove()
	grow()
	require.False(t, h.r.provision.cleanupFailed)
}

// A trimmed segment whose file can't be removed is removed later.
func TestWhatCouldNotBeRemovedGoesLater(t *testing.T) {
	g := nodetest.Log()
	g.KeepBytes = 2 << 16
	h := newHandNode(t, 1, g)
	h.lead()
	grow := func(segments raft.Position) {
		for end := h.r.Ledger.End() + segments<<16; h.r.Ledger.End() < end; {
			h.submit(strings.Repeat("x", 8000))
			h.settle()
			h.tick()
		}
	}
	remove := h.disk.Inject(disk.Fault{Ops: []disk.OpKind{disk.OpRemove}, Path: "*.seg", Err: syscall.EIO})
	grow(12)
	require.NoError(t, h.r.roles.load().Err)
	require.Greater(t, h.disk.Used(), uint64(8<<16), "they are all there")
	remove()
	grow(12)
	require.Less(t, h.disk.Used(), uint64(8<<16))
}

// A leader on a full disk has more space than a batch takes, but for what the end of a segment
// costs: it refuses, and the replica lives.
func TestTheEndOfASegmentCountsOnAFullDisk(t *testing.T) {
	h := newHandNode(t, 3, config.GroupOptions{ID: 1, Name: "log", SegmentSize: 16 << 20})
	follow := func(term raft.Term, prev raft.Index, kinds ...raft.Kind) {
		m, records := h.appended(term, prev, 0, kinds...)
		h.say(m, records...)
		h.settle()
	}
	follow(1, 0, raft.KindEmpty)
	for h.r.Ledger.End() < 15<<20 {
		follow(1, h.r.Ledger.Last().Index, slices.Repeat([]raft.Kind{raft.KindData}, 250)...)
	}
	h.disk.SetCapacity(h.disk.Used())
	for before := raft.Index(0); before != h.r.Ledger.Last().Index; {
		before = h.r.Ledger.Last().Index
		follow(1, before, raft.KindData)
	}
	require.True(t, h.r.space.full.Load())
	back := h.r.Ledger.Last().Index - 1500
	follow(2, back, raft.KindEmpty)
	h.campaign()
	h.say(raft.Message{Type: raft.MsgVoteResp, From: "n2", Term: h.r.roles.load().Term})
	h.settle()
	require.Equal(t, raft.Leader, h.r.roles.load().Role)
	p := h.submit(strings.Repeat("x", 4<<20-100))
	h.settle()
	_, _, err := p.Poll()
	require.ErrorIs(t, err, config.ErrDiskFull)
	require.NoError(t, h.r.roles.load().Err)
}

// The space was looked at for the proposals that were there. A larger one that arrives before they
// are taken is not taken with them: on a full disk it could stop the replica.
func TestALargerProposalWaitsUntilSpaceIsLookedAt(t *testing.T) {
	q := request.Queue{Limit: 1 << 20}
	push := func(size int) {
		_, err := q.Push(&request.Pending{Kind: raft.KindData, Body: make([]byte, size)})
		require.NoError(t, err)
	}
	push(10)
	largest := q.LargestRecord()
	push(1000)
	require.Len(t, q.Take(math.MaxUint64, largest), 1)
	require.Len(t, q.Take(math.MaxUint64, q.LargestRecord()), 1)
}

// An idle group removes its spare segment files when another group runs out of space.
func TestSpareSegmentsGoWhenAnotherGroupNeedsTheSpace(t *testing.T) {
	store := handStore()
	store.ImageEveryBytes, store.KeepBytes = 8<<16, 1
	h := newHandNode(t, 1, store)
	h.lead()
	body := strings.Repeat("x", 8000)
	for h.r.Ledger.Base().ID.Index == 0 {
		h.submit(body)
		h.settle()
	}
	other := nodetest.Log()
	other.ID = 2
	g, err := h.OpenGroup(other)
	require.NoError(t, err)
	h.r = g.r
	h.lead()

	h.disk.SetCapacity(h.disk.Used())
	for h.r.Ledger.End() < 2<<16 {
		p := h.submit(body)
		h.settle()
		_, known, err := p.Poll()
		require.True(t, known)
		require.NoError(t, err)
	}
}

func TestAQuietLogGivesItsSpareSegmentsBack(t *testing.T) {
	store := handStore()
	store.ImageEveryBytes, store.KeepBytes = 16<<16, 1
	h := newHandNode(t, 1, store)
	h.lead()
	for h.r.Ledger.Base().ID.Index == 0 {
		h.submit(strings.Repeat("x", 8000))
		h.settle()
	}
	busy := h.disk.Used()
	var watch spareWatch
	watch.check(h.r, raft.Monotonic(sparePeriod))
	h.settle()
	require.Equal(t, busy, h.disk.Used())
	watch.check(h.r, raft.Monotonic(2*sparePeriod))
	h.settle()
	require.Less(t, h.disk.Used(), busy-10<<16)
}
