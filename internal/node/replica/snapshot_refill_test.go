package replica

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"path"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/snapshot"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// droppers opens counters and notes what is dropped, or fails with full when that is set.
type droppers struct {
	counters
	dropped *[]uint64
	full    *error
}

func (f droppers) Drop(p statemachine.Place) error {
	if f.full != nil && *f.full != nil {
		return *f.full
	}
	*f.dropped = append(*f.dropped, p.Epoch)
	return nil
}

// newLostState is a follower with two entries in its log, of which nothing is durable yet, whose
// machine has lost its state.
func newLostState(t *testing.T, g config.GroupOptions) *handNode {
	h := newHandNode(t, 3, g)
	h.r.machines.markStateLost(errors.New("lost"), false)
	h.settle()
	m, records := h.appended(1, 0, 0, raft.KindEmpty, raft.KindData)
	h.say(m, records...)
	h.raftLoops[0].loop.Turn()
	require.ErrorIs(t, (&Group{h.r}).Serving(), config.ErrStateLost)
	return h
}

// offered stores a snapshot that ends with the second entry, as if the leader had sent it.
func (h *handNode) offered(ballast ...[]byte) snapshot.Meta {
	h.t.Helper()
	base, err := h.r.Ledger.BaseAt(2)
	require.NoError(h.t, err)
	w, err := h.r.snapshots.store.Create(base)
	require.NoError(h.t, err)
	require.NoError(h.t, w.Chunk(binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(nil, 2), 1)))
	for _, chunk := range ballast {
		require.NoError(h.t, w.Chunk(chunk))
	}
	meta, err := w.Commit()
	require.NoError(h.t, err)
	return meta
}

// refill restores the machine that lost its state from a snapshot, as far as possible.
func (h *handNode) refill(meta snapshot.Meta) {
	h.t.Helper()
	require.True(h.t, h.snapshots.restoreLostState(h.r, meta))
	h.snapshots.loop.Notify()
	h.settle()
}

// rot damages every snapshot in the store.
func (h *handNode) rot() {
	h.t.Helper()
	dir := h.r.snapshots.store.Dir()
	names, err := h.disk.List(dir)
	require.NoError(h.t, err)
	for _, name := range names {
		if strings.HasSuffix(name, ".img") {
			size, err := h.disk.Stat(path.Join(dir, name))
			require.NoError(h.t, err)
			require.NoError(h.t, h.disk.Flip(path.Join(dir, name), size/2, 1))
		}
	}
}

// A snapshot ends with an entry that is in the log but not durable yet. A machine restored from it
// would be ahead of the log after a power cut, and the replica could not be opened again.
func TestALostStateIsNotFilledBeyondTheDurableLog(t *testing.T) {
	h := newLostState(t, handStore())
	meta := h.offered()
	require.True(t, h.snapshots.restoreLostState(h.r, meta),
		"it is not for the core, which would give the log up for it")
	for range 4 {
		h.snapshots.loop.Turn()
		h.applier.loop.Turn()
	}
	require.Zero(t, h.r.progress.applied.Load())
	require.ErrorIs(t, (&Group{h.r}).Serving(), config.ErrStateLost)

	h.settle()
	require.EqualValues(t, 2, h.r.progress.synced.Load())
	h.refill(meta)
	require.NoError(t, (&Group{h.r}).Serving())
	require.EqualValues(t, 2, h.r.progress.applied.Load())
}

// A snapshot turns out to be corrupt after part of it was loaded. The next one is loaded into an
// empty machine.
func TestALostStateIsFilledAfterAnAttemptThatFailed(t *testing.T) {
	var opened []*counter
	g := handStore()
	g.Factory = counters{opened: &opened}
	h := newLostState(t, g)
	h.settle()
	meta := h.offered(make([]byte, 1<<16))
	h.rot()
	h.refill(meta)
	require.ErrorIs(t, (&Group{h.r}).Serving(), config.ErrStateLost)
	h.refill(h.offered())
	require.NoError(t, (&Group{h.r}).Serving())
	require.Len(t, opened, 2)
	require.True(t, opened[0].closed)
	require.False(t, opened[1].closed)
	require.Same(t, opened[1], (&Group{h.r}).Machine())
	require.EqualValues(t, 1, opened[1].n)
}

// The partial state of a failed attempt can't be removed while the disk is full. The removal waits
// for space, and stops no replica.
func TestALostStateWaitsForSpace(t *testing.T) {
	var opened []*counter
	var dropped []uint64
	var full error
	g := handStore()
	g.Factory = droppers{counters: counters{opened: &opened}, dropped: &dropped, full: &full}
	h := newLostState(t, g)
	h.settle()
	meta := h.offered(make([]byte, 1<<16))
	h.rot()
	h.refill(meta)
	full = fmt.Errorf("dropping: %w", statemachine.ErrNoSpace)
	meta = h.offered()
	for range 3 {
		h.refill(meta)
		require.NoError(t, (&Group{h.r}).Role().Err)
		require.ErrorIs(t, (&Group{h.r}).Serving(), config.ErrStateLost)
	}
	full = nil
	h.refill(meta)
	require.NoError(t, (&Group{h.r}).Serving())
	require.EqualValues(t, 1, opened[1].n)
}

// While a snapshot is loaded into the machine that has lost its state, one that ends beyond the log
// replaces both log and machine. The first one then turns out to be corrupt, which must not affect
// the new log and machine.
func TestAnInstallationOvertakesTheFillingOfALostState(t *testing.T) {
	var dropped []uint64
	g := handStore()
	g.Factory = droppers{dropped: &dropped}
	h := newLostState(t, g)
	h.settle()
	meta := h.offered(make([]byte, fillBytes), make([]byte, fillBytes), make([]byte, fillBytes))
	h.rot()
	require.True(t, h.snapshots.restoreLostState(h.r, meta))
	h.imageHere(raft.EntryID{Index: 50, Term: 2}, 40)
	h.raftLoops[0].loop.Turn()
	h.snapshots.loop.Turn()
	h.syncer.Loop.Turn() // the new log and state are active, and the applier does not know yet
	require.EqualValues(t, 2, h.r.Ledger.EngineEpoch())
	for len(h.snapshots.installations) > 0 {
		h.snapshots.loop.Turn()
	}
	require.NoError(t, (&Group{h.r}).Role().Err)
	require.Equal(t, []uint64{2}, dropped, "but for what an earlier attempt may have left, nothing was dropped")
	h.settle()
	require.NoError(t, (&Group{h.r}).Serving())
	machine := (&Group{h.r}).Machine().(*counter)
	require.False(t, machine.closed)
	require.EqualValues(t, 40, machine.n)
	require.EqualValues(t, 50, h.r.progress.applied.Load())
	require.Equal(t, []uint64{2, 1}, dropped)
}

// A request for a snapshot at an index that has not been reached creates no snapshot.
func TestNoImageIsMadeForWhoAsksForTheFuture(t *testing.T) {
	h := newHandNode(t, 3, handStore())
	h.lead()
	h.snapshots.handleStateRequest("n2", 1, math.MaxUint64)
	h.settle()
	_, ok := h.r.snapshots.store.Newest()
	require.False(t, ok)
	h.snapshots.handleStateRequest("n2", 1, 1)
	h.settle()
	_, ok = h.r.snapshots.store.Newest()
	require.True(t, ok)
}
