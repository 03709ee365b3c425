package replica

import (
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/loop"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// eager returns a store that makes a snapshot after each entry.
func eager() config.GroupOptions {
	g := handStore()
	g.ImageEveryEntries = 1
	return g
}

// A snapshot that the applier has begun in its last turn is closed with the node.
func TestImagesThatWereBegunAreClosed(t *testing.T) {
	h := newHandNode(t, 1, eager())
	h.lead()
	h.submit("x")
	for _, l := range []*loop.Loop{h.raftLoops[0].loop, h.syncer.Loop, h.raftLoops[0].loop, h.applier.loop} {
		l.Turn()
	}
	machine := h.r.apply.machine.(*counter)
	require.Equal(t, 1, machine.open, "begun, and the images loop has not seen it")
	require.NoError(t, h.Close())
	require.Zero(t, machine.open)
	require.True(t, machine.closed)
}

// A node that has joined makes no snapshot before it knows the members: a snapshot has to name them.
func TestNoImageWithoutMembers(t *testing.T) {
	h := openHandNode(t, 3, eager(), true)
	follow := func(prev raft.Index, kinds ...raft.Kind) {
		m, records := h.appended(1, prev, prev+raft.Index(len(kinds)), kinds...)
		h.say(m, records...)
		h.settle()
		require.Equal(t, uint64(m.Commit), h.r.progress.applied.Load())
	}
	follow(0, raft.KindEmpty, raft.KindData)
	require.Zero(t, h.r.snapshots.newest().index)
	follow(2, raft.KindConfig, raft.KindData)
	require.EqualValues(t, 4, h.r.snapshots.newest().index)
	require.NotEmpty(t, h.r.snapshots.store.List()[0].Base.Configuration.Members)
}

// A leader that is deposed stops sending snapshots, and the log is no longer kept for them.
func TestADeposedLeaderGivesItsOffersUp(t *testing.T) {
	h := newHandNode(t, 3, eager())
	h.lead()
	h.submit("a")
	h.settle()
	h.acked()
	h.snapshots.offer(h.r, "n2", h.r.roles.load().Term)
	h.settle()
	require.NotZero(t, h.r.snapshots.sending.Load())
	h.say(raft.Message{Type: raft.MsgHeartbeat, From: "n3", Term: 2})
	h.settle()
	require.Zero(t, h.r.snapshots.sending.Load())
	require.Empty(t, h.snapshots.sentSnapshots)
	require.Empty(t, h.snapshots.delayedReports, "nobody waits for them")

	h.snapshots.offer(h.r, "n2", 1) // was under way from the core when it was deposed
	h.snapshots.offer(h.r, "n2", 2)
	h.settle()
	require.Empty(t, h.snapshots.sentSnapshots)
}

// A snapshot that could not be made stays due, but is not retried after every applied batch.
func TestAnImageThatFailedIsTriedAgainAfterAPause(t *testing.T) {
	h := newHandNode(t, 1, eager())
	h.lead()
	for _, ops := range [][]disk.OpKind{{disk.OpCreate}, {disk.OpWrite}} {
		remove := h.disk.Inject(disk.Fault{Ops: ops, Path: "*.tmp"})
		machine := h.r.apply.machine.(*counter)
		before := machine.begun
		for range 10 {
			h.submit("x")
			h.settle()
		}
		require.Equal(t, before+1, machine.begun)
		require.Zero(t, machine.open)
		remove()
		h.clock.Now += failurePause
		h.submit("x")
		h.settle()
		require.Equal(t, before+2, machine.begun)
		meta, ok := h.r.snapshots.store.Newest()
		require.True(t, ok)
		require.Equal(t, raft.Index(h.r.progress.applied.Load()), meta.Base.ID.Index)
	}
}

func TestASnapshotThatClosingInterruptsIsNoError(t *testing.T) {
	h := newHandNode(t, 1, handStore())
	isLogged := func(cause error) bool {
		var log strings.Builder
		h.r.snapshots.log = slog.New(slog.NewTextHandler(&log, nil))
		h.r.snapshotFailed(fmt.Errorf("reading: %w", cause))
		return strings.Contains(log.String(), "level=ERROR")
	}
	require.True(t, isLogged(statemachine.ErrClosed), "the node is running")
	close(h.Stop)
	require.False(t, isLogged(statemachine.ErrClosed))
	require.True(t, isLogged(statemachine.ErrFailed))
	h.Stop = make(chan struct{}) // for Close
}

// If a snapshot is made and the machine can't be flushed, as on a full disk, only the flush is
// retried. Each further snapshot would take more of the disk.
func TestAMachineThatCannotBeFlushedMakesNoMoreImages(t *testing.T) {
	h := newHandNode(t, 1, eager())
	h.lead()
	h.settle()
	machine, before := h.r.apply.machine.(*counter), h.r.snapshots.newest()
	begun := machine.begun
	machine.full = errors.New("the disk is full")
	for range 5 {
		h.submit("x")
		h.settle()
		h.clock.Now += failurePause
		h.snapshots.loop.Turn()
	}
	require.Equal(t, begun+1, machine.begun)
	require.Zero(t, machine.open, "the image is made, and holds nothing of the machine")
	require.Equal(t, before, h.r.snapshots.newest(), "the log behind it stays")

	machine.full = nil
	h.clock.Now += failurePause
	h.snapshots.loop.Turn()
	require.Greater(t, h.r.snapshots.newest().index, before.index)
	h.submit("x")
	h.settle()
	require.EqualValues(t, h.r.progress.applied.Load(), h.r.snapshots.newest().index,
		"the next one is not kept waiting")
}

// A core whose peer needs a snapshot that does not exist asks again as soon as it does, and not before.
func TestWhoWaitsForAnImageIsToldWhenItIsThere(t *testing.T) {
	h := newHandNode(t, 3, handStore())
	h.lead()
	h.snapshots.offer(h.r, "n3", h.r.roles.load().Term)
	for h.snapshots.loop.Ready() {
		h.snapshots.loop.Turn()
	}
	require.Len(t, h.snapshots.delayedReports, 1)
	h.settle() // the applier begins the snapshot, and the snapshots loop writes it
	h.snapshots.loop.Turn()
	require.Empty(t, h.snapshots.delayedReports)
}

// A leader's snapshot that is not installed yet does not displace the one from which this replica
// would restart.
func TestAnImageFromElsewhereDoesNotReplaceOnesOwn(t *testing.T) {
	g := eager()
	g.KeepImages = 1
	h := newHandNode(t, 1, g)
	h.lead()
	base := h.r.Ledger.Base()
	base.ID, base.Position = raft.EntryID{Index: 50, Term: 1}, 4096
	w, err := h.r.snapshots.store.Create(base)
	require.NoError(t, err)
	require.NoError(t, w.Chunk(binary.LittleEndian.AppendUint64(make([]byte, 8), 40)))
	_, err = w.Commit()
	require.NoError(t, err)
	for range 3 {
		h.submit("x")
		h.settle()
	}
	last := h.r.snapshots.newest()
	require.Equal(t, raft.Index(h.r.progress.applied.Load()), last.index)
	fitting, err := h.r.machines.usableSnapshots()
	require.NoError(t, err)
	require.Len(t, fitting, 1, "without it the machine is lost once the log behind it is gone")
	require.Equal(t, last.index, fitting[0].Base.ID.Index)
	require.Len(t, h.r.snapshots.store.List(), 2)
}

// The larger the last snapshot is, the more log is written before the next. That also holds after a
// restart, and after a received snapshot.
func TestImagesAreAsFarApartAsTheyAreLarge(t *testing.T) {
	const every, large, entry = 8 << 10, 100 << 10, 4096 + 64
	g := handStore()
	g.ImageEveryBytes, g.Factory = every, counters{ballast: [][]byte{make([]byte, large)}}
	h := newHandNode(t, 1, g)
	// apart returns how much log is written before the next snapshot.
	apart := func(grow func()) int {
		last := h.r.snapshots.newest()
		for h.r.snapshots.newest() == last {
			grow()
			h.settle()
		}
		return int(h.r.snapshots.newest().end - last.end)
	}
	submit := func() { h.submit(string(make([]byte, 4000))) }
	h.lead()
	require.InDelta(t, every, apart(submit), entry)
	require.InDelta(t, large, apart(submit), entry)
	submit()
	h.settle()
	require.NoError(t, h.Close())
	h.open(1, g, false)
	h.lead()
	require.InDelta(t, large, apart(submit), entry)

	g.Factory = counters{}
	h = newHandNode(t, 3, g)
	h.imageHere(raft.EntryID{Index: 50, Term: 2}, 40, make([]byte, large))
	h.settle()
	require.EqualValues(t, 50, h.r.progress.applied.Load())
	follow := func() {
		last := h.r.Ledger.Last().Index
		m, records := h.appended(2, last, last+1, raft.KindData)
		h.say(m, records...)
	}
	require.InDelta(t, large, apart(follow), entry)
	require.LessOrEqual(t, apart(follow), every+entry, "the machine's own image is small")
	apart(follow) // By now the replica has found its turn.
	require.InDelta(t, every, apart(follow), entry)
}

// Voters that have taken their last snapshots at the same entry take the later ones in turns.
func TestVotersTakeTurnsAtSnapshots(t *testing.T) {
	const interval = 3000
	for start := uint64(0); start < interval; start += 70 {
		for rank := range 3 {
			at := start
			for range 2 {
				at += max(interval/2, untilSnapshotSlot(at, interval, rank, 3))
			}
			require.EqualValues(t, 1000*rank, at%interval)
			require.EqualValues(t, interval, untilSnapshotSlot(at, interval, rank, 3))
		}
	}

	const every = 64 << 10
	g := handStore()
	g.ImageEveryBytes = every
	h := newHandNode(t, 3, g)
	h.imageHere(raft.EntryID{Index: 50, Term: 2}, 40, make([]byte, 1))
	h.settle()
	for range 3 {
		for last := h.r.snapshots.newest(); h.r.snapshots.newest() == last; h.settle() {
			index := h.r.Ledger.Last().Index
			m, records := h.appended(2, index, index+1, raft.KindData)
			h.say(m, records...)
		}
	}
	require.Less(t, h.r.snapshots.newest().end%every, uint64(4096), "the first voter's turn is the first entry")
}

// A snapshot is written in stretches with pauses for the log's flushes, unless another loop waits
// for it.
func TestAnImageLeavesTimeForTheLog(t *testing.T) {
	g := eager()
	g.Factory = counters{ballast: slices.Repeat([][]byte{make([]byte, stretchBytes)}, 8)}
	h := newHandNode(t, 3, g)
	const takes = 20 * time.Millisecond
	written := 0
	h.r.apply.machine.(*counter).slow = func() {
		if written++; written > 1 { // the first chunk is short
			h.clock.Now += takes
		}
	}
	h.lead()
	h.submit("x")
	h.settle()
	require.Equal(t, 2, written)
	for n := range 3 {
		h.clock.Now += pauseFactor*takes - 1
		h.runTick()
		h.settle()
		require.Equal(t, 2+n, written, "it rests")
		h.clock.Now++
		h.runTick()
		h.settle()
		require.Equal(t, 3+n, written)
	}
	for range stretchBytes * 11 / 2 >> 14 {
		h.submit(strings.Repeat("x", 15<<10))
	}
	h.settle()
	h.acked()
	require.Equal(t, 5, written)
	h.clock.Now += pauseFactor * takes
	h.runTick()
	h.settle()
	require.Equal(t, 7, written, "the log has grown by more than the image, so there was no rest")
	_, made := h.r.snapshots.store.Newest()
	require.False(t, made)
	h.snapshots.offer(h.r, "n2", h.r.roles.load().Term)
	h.settle()
	_, made = h.r.snapshots.store.Newest()
	require.True(t, made)
}

func TestAnExportWaitsForOneSnapshotThatPausesOnlyForWrites(t *testing.T) {
	g := eager()
	g.Factory = counters{ballast: slices.Repeat([][]byte{make([]byte, stretchBytes)}, 4)}
	h := newHandNode(t, 1, g)
	machine, written := h.r.apply.machine.(*counter), 0
	machine.slow = func() {
		h.clock.Now += time.Millisecond
		if written++; written == 5 { // the second stretch of the second snapshot
			h.submit("y")
			h.r.progress.appliedEnd.Raise(h.r.progress.appliedEnd.Load() + 1)
		}
	}
	h.lead()
	h.submit("x")
	h.settle()
	require.Equal(t, []int{1, 2}, []int{machine.begun, written}, "the first snapshot pauses")

	h.r.snapshots.exports.Add(1)
	h.snapshots.loop.Turn()
	h.settle()
	require.Equal(t, []int{2, 5}, []int{machine.begun, written}, "its replacement runs until there is a write")
	require.Equal(t, 1, machine.open)
	needed := h.snapshots.inProgress[0].begun.ID.Index

	h.clock.Now += pauseFactor * time.Millisecond
	h.runTick()
	h.settle()
	require.Equal(t, needed, h.r.snapshots.store.List()[0].Base.ID.Index, "the write does not make it outdated")
}

// waiting is a machine that waits for space, until the node closes.
type waiting struct {
	counter
	meanwhile func()
	got       []statemachine.Index
}

func (m *waiting) Apply(entries []statemachine.Entry, applied statemachine.Index, _ []statemachine.Result) error {
	if f := m.meanwhile; f != nil {
		m.meanwhile = nil
		f()
		return statemachine.ErrClosed
	}
	for _, e := range entries {
		m.got = append(m.got, e.Index)
	}
	m.applied = applied
	return nil
}

type waitings struct {
	counters
	machine *waiting
}

func (f waitings) Open(statemachine.Place) (statemachine.Machine, error) { return f.machine, nil }

// After a machine has refused entries because the node is closing, no later ones are applied.
func TestNothingFollowsWhatAMachineRefused(t *testing.T) {
	m := &waiting{}
	g := handStore()
	g.Factory = waitings{machine: m}
	h := newHandNode(t, 1, g)
	h.lead()
	h.submit("a")
	h.settle()
	m.meanwhile = func() {
		h.submit("c")
		for _, l := range []*loop.Loop{h.raftLoops[0].loop, h.syncer.Loop, h.raftLoops[0].loop} {
			l.Turn()
		}
		close(h.Stop)
	}
	h.submit("b")
	h.settle()
	require.Equal(t, []statemachine.Index{3}, m.got)
	require.EqualValues(t, 3, m.applied)
	require.NoError(t, h.r.roles.load().Err)
	h.Stop = make(chan struct{}) // for Close
}

func TestNoSnapshotBeginsBeforeTheLogIsReplayed(t *testing.T) {
	h := newHandNode(t, 3, handStore())
	m, records := h.appended(1, 0, 0, raft.KindEmpty, raft.KindData, raft.KindData, raft.KindData)
	h.say(m, records...)
	h.settle()
	h.disk = h.disk.KillProcess()
	h.open(3, eager(), false)
	commit := func(index raft.Index) {
		m, _ := h.appended(1, 4, index)
		h.say(m)
		h.settle()
		require.EqualValues(t, index, h.r.progress.applied.Load())
	}
	commit(3)
	require.Zero(t, h.r.snapshots.newest().index)
	commit(4)
	require.EqualValues(t, 4, h.r.snapshots.newest().index)
}
