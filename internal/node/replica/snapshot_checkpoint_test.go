package replica

import (
	"errors"
	"path"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// laggard is a machine and its factory. Its checkpoints lag as far as statemachine.Checkpointer allows.
type laggard struct {
	counter
	counters
	// durable is the stored state's index, and asked the applied index at the last call of Checkpoint.
	durable, asked       statemachine.Index
	flushes, checkpoints int
	// understates makes Durable return 0, which is a lower bound too.
	understates bool
	// bytes and failure are what Checkpoint returns.
	bytes   uint64
	failure error
}

func (l *laggard) Open(statemachine.Place) (statemachine.Machine, error) { return l, nil }

func (l *laggard) Restore(chunks statemachine.ChunkSource) error {
	err := l.counter.Restore(chunks)
	l.durable = l.applied
	return err
}

func (l *laggard) Durable() statemachine.Index {
	if l.understates {
		return 0
	}
	return l.durable
}

func (l *laggard) Flush() error {
	l.flushes++
	l.durable = l.applied
	return nil
}

func (l *laggard) PrefersCheckpoint(statemachine.Machine) bool { return true }

func (l *laggard) Checkpoint(statemachine.Machine, string) (statemachine.Index, uint64, error) {
	if l.failure != nil {
		return 0, 0, l.failure
	}
	l.checkpoints++
	if l.asked > l.durable {
		l.durable = l.asked
	} else if l.durable > 0 {
		l.durable = min(l.durable+1, l.applied)
	}
	l.asked = l.applied
	return l.durable, l.bytes, nil
}

func (l *laggard) OpenCheckpoint(string) (statemachine.Image, error) {
	return nil, errors.ErrUnsupported
}

func (l *laggard) ScrubCheckpoint(string) func() (int, error) {
	return func() (int, error) { return 0, nil }
}

// applyKinds has a follower append and apply entries.
func (h *handNode) applyKinds(kinds ...raft.Kind) {
	h.t.Helper()
	last := h.r.Ledger.Last().Index
	m, records := h.appended(1, last, last+raft.Index(len(kinds)), kinds...)
	h.say(m, records...)
	h.settle()
	require.EqualValues(h.t, m.Commit, h.r.progress.applied.Load())
}

// newLaggingFollower returns a follower that has just made its first checkpoint, which doesn't lag.
func newLaggingFollower(t *testing.T, g config.GroupOptions) (*handNode, *laggard) {
	machine := &laggard{}
	g.Factory = machine
	h := newHandNode(t, 3, g)
	h.applyKinds(raft.KindFormat)
	for machine.checkpoints == 0 {
		h.applyKinds(raft.KindData)
	}
	require.True(t, h.r.snapshots.newest().checkpoint)
	require.Equal(t, machine.applied, h.r.snapshots.newest().index)
	return h, machine
}

func everyTenEntries() config.GroupOptions {
	g := handStore()
	g.ImageEveryEntries = 10
	return g
}

func TestLaggingCheckpointsKeepTheirIntervalAndNeedNoFlush(t *testing.T) {
	bySize := handStore()
	bySize.ImageEveryBytes = 64 << 10 // 16 entries
	for interval, g := range map[int]config.GroupOptions{10: everyTenEntries(), 16: bySize} {
		h, machine := newLaggingFollower(t, g)
		before := machine.checkpoints
		for range 10 * interval {
			h.applyKinds(raft.KindData)
		}
		require.InDelta(t, 10, machine.checkpoints-before, 1)
		require.Zero(t, machine.flushes)
		require.Equal(t, machine.durable, h.r.snapshots.newest().index)
		require.GreaterOrEqual(t, int(machine.applied-machine.durable), interval-1)
	}
}

func TestTheLogIsTrimmedOnlyUpToALaggingCheckpoint(t *testing.T) {
	g := handStore()
	g.ImageEveryEntries = 50
	h, machine := newLaggingFollower(t, g)
	for range 150 {
		h.applyKinds(raft.KindData, raft.KindTrim)
		require.LessOrEqual(t, h.r.Ledger.BaseID().Index, machine.durable)
	}
	require.Greater(t, h.r.Ledger.BaseID().Index, raft.Index(200))
}

func TestAMachineThatIsNotDurableUpToItsCheckpointIsFlushed(t *testing.T) {
	h, machine := newLaggingFollower(t, everyTenEntries())
	machine.understates = true
	for range 10 {
		h.applyKinds(raft.KindData)
	}
	require.Equal(t, 1, machine.flushes)
}

// No further entry may arrive to trigger the second checkpoint, least of all on a full disk.
func TestWhoWaitsForAnEntryGetsASecondCheckpointAtOnce(t *testing.T) {
	for name, wait := range map[string]func(*Replica, raft.Index){
		"cleanup": func(r *Replica, index raft.Index) { r.snapshots.dueAt.Raise(uint64(index)) },
		"relief":  (*Replica).beginRelief,
		"a full snapshot has failed": func(r *Replica, index raft.Index) {
			r.snapshots.failed.Store(true)
			r.snapshots.wanted.Store(true)
			r.snapshots.dueAt.Raise(uint64(r.snapshots.newest().index + 1))
		},
	} {
		t.Run(name, func(t *testing.T) {
			h, machine := newLaggingFollower(t, everyTenEntries())
			h.applyKinds(raft.KindData, raft.KindData, raft.KindData)
			before := machine.checkpoints
			wait(h.r, machine.applied)
			h.applier.work.add(h.r)
			h.settle()
			require.Equal(t, machine.applied, h.r.snapshots.newest().index)
			require.Equal(t, before+2, machine.checkpoints)
			require.Zero(t, machine.flushes)
		})
	}
}

func TestAPeerThatWaitsInVainCausesNoSecondCheckpoint(t *testing.T) {
	h, machine := newLaggingFollower(t, everyTenEntries())
	h.applyKinds(raft.KindData, raft.KindData, raft.KindData)
	before := machine.checkpoints
	h.r.snapshots.failed.Store(true)
	h.r.snapshots.dueAt.Raise(uint64(h.r.snapshots.newest().index + 1))
	h.snapshots.wantForPeer(h.r, "n3")
	h.settle()
	require.Equal(t, before+1, machine.checkpoints)
	require.Less(t, h.r.snapshots.dueAt.Load(), uint64(machine.applied))
}

func TestAFailedCheckpointDoesNotPostponeTheNext(t *testing.T) {
	h, machine := newLaggingFollower(t, everyTenEntries())
	first := h.r.snapshots.newest()
	machine.failure = errors.New("no links")
	remove := h.disk.Inject(disk.Fault{Ops: []disk.OpKind{disk.OpCreate}, Path: "*.tmp"})
	for range 10 {
		h.applyKinds(raft.KindData)
	}
	require.Equal(t, first, h.r.snapshots.newest())
	machine.failure = nil
	remove()
	h.clock.Now += failurePause
	h.applyKinds(raft.KindData)
	require.Greater(t, h.r.snapshots.newest().index, first.index)
}

func TestACheckpointIsMadeAgainIfItEndsTooEarly(t *testing.T) {
	for name, kinds := range map[string][]raft.Kind{
		"before the members are known": {raft.KindFormat, raft.KindData, raft.KindData, raft.KindConfig},
		"in an old format":             {raft.KindConfig, raft.KindData, raft.KindData, raft.KindFormat},
	} {
		t.Run(name, func(t *testing.T) {
			machine, g := &laggard{asked: 2}, eager()
			g.Factory = machine
			h := openHandNode(t, 3, g, true)
			h.applyKinds(kinds...)
			stored := h.r.snapshots.store.List()
			require.Len(t, stored, 1)
			require.True(t, stored[0].Checkpoint)
			require.EqualValues(t, len(kinds), stored[0].Base.ID.Index)
			require.Equal(t, 2, machine.checkpoints)
		})
	}
}

// Undo replays the log from the older checkpoint. Its lag must not push it out of what KeepBytes covers.
func TestKeepBytesKeepsThePreviousCheckpointDespiteItsLag(t *testing.T) {
	g := handStore()
	g.ImageEveryBytes = 32 << 10
	g.KeepBytes = 256 << 10
	h, machine := newLaggingFollower(t, g)
	machine.bytes = 200 << 10
	for round := range 8 {
		for made := machine.checkpoints; machine.checkpoints == made; {
			h.applyKinds(raft.KindData)
			if round%2 == 1 {
				machine.asked = machine.applied + 1 // The next checkpoint doesn't lag.
			}
		}
		require.Len(t, h.r.snapshots.store.List(), 2, "round %d", round)
	}
}

func TestAMachineThatIsRebuiltFromAnOlderSnapshotIsDurableUpToTheNewest(t *testing.T) {
	machine, g := &laggard{}, everyTenEntries()
	g.Factory = machine
	h := newHandNode(t, 3, g)
	for range 25 {
		h.applyKinds(raft.KindData)
	}
	store := h.r.snapshots.store
	newest, _ := store.Newest()
	names, err := h.disk.List(store.Dir())
	require.NoError(t, err)
	require.NoError(t, fs.WriteFileAtomic(h.disk, store.Dir(), path.Join(store.Dir(), slices.Max(names)), nil))
	_, err = store.Open(newest)
	require.Error(t, err)

	h.r.abandonState(errors.New("the engine is damaged"))
	h.settle()
	require.NoError(t, h.r.Group().Serving())
	require.EqualValues(t, 25, machine.applied)
	require.GreaterOrEqual(t, machine.durable, newest.Base.ID.Index)
}
