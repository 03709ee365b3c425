package replica

import (
	"encoding/binary"
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/nodetest"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// ownMachines opens counters that misreport their applied index, as a user's machine might.
type ownMachines struct {
	// restored returns the index that a machine takes from a snapshot that ends at end.
	restored func(end statemachine.Index) statemachine.Index
	// silent machines always report 0.
	silent bool
	// stored holds the machines by epoch if they keep their state across restarts, and is nil
	// otherwise.
	stored map[uint64]*ownMachine
}

type ownMachine struct {
	counter
	factory ownMachines
}

func (m *ownMachine) Applied() statemachine.Index {
	if m.factory.silent {
		return 0
	}
	return m.applied
}

// Restore relies on the machine being empty.
func (m *ownMachine) Restore(chunks statemachine.ChunkSource) error {
	b, err := chunks.Next()
	if err == nil {
		m.applied = m.factory.restored(statemachine.Index(binary.LittleEndian.Uint64(b)))
		m.n += binary.LittleEndian.Uint64(b[8:])
	}
	return err
}

func (f ownMachines) Open(p statemachine.Place) (statemachine.Machine, error) {
	m := f.stored[p.Epoch]
	if m == nil {
		m = &ownMachine{factory: f}
	}
	if f.stored != nil {
		f.stored[p.Epoch] = m
	}
	return m, nil
}

func (f ownMachines) Drop(p statemachine.Place) error {
	delete(f.stored, p.Epoch)
	return nil
}

func (f ownMachines) Epochs(uint64, string) ([]uint64, error) {
	return slices.Collect(maps.Keys(f.stored)), nil
}

// forEachOwnMachine runs a test with each kind of machine that the runtime has to make work.
func forEachOwnMachine(t *testing.T, test func(*testing.T, config.GroupOptions)) {
	omitted := func(statemachine.Index) statemachine.Index { return 0 }
	tooLow := func(end statemachine.Index) statemachine.Index { return end - 2 }
	for name, f := range map[string]ownMachines{
		"index omitted":         {restored: omitted},
		"index too low":         {restored: tooLow},
		"always 0":              {restored: omitted, silent: true},
		"stored, index omitted": {restored: omitted, stored: map[uint64]*ownMachine{}},
		"stored, index too low": {restored: tooLow, stored: map[uint64]*ownMachine{}},
		"stored, always 0":      {restored: omitted, silent: true, stored: map[uint64]*ownMachine{}},
	} {
		t.Run(name, func(t *testing.T) {
			g := handStore()
			g.Factory, g.ImageEveryEntries = f, 10
			test(t, g)
		})
	}
}

// counted returns the state of the replica's ownMachine.
func (h *handNode) counted() int { return int((&Group{h.r}).Machine().(*ownMachine).n) }

// commitLarge has the only voter commit n entries, of which a segment holds 16.
func (h *handNode) commitLarge(n int) {
	for range n {
		h.submit(string(make([]byte, 4000)))
		h.settle()
	}
}

func TestOwnMachineAppliesOnceAfterARestart(t *testing.T) {
	for name, entries := range map[string]int{"no snapshot": 3, "whole log": 12, "trimmed log": 55} {
		t.Run(name, func(t *testing.T) {
			forEachOwnMachine(t, func(t *testing.T, g config.GroupOptions) {
				g.KeepBytes = 1
				h := newHandNode(t, 1, g)
				for run := range 3 {
					h.lead()
					require.Equal(t, run*entries, h.counted())
					h.commitLarge(entries)
					require.NoError(t, h.Close())
					h.open(1, g, false)
					require.NoError(t, (&Group{h.r}).Serving())
				}
			})
		})
	}
}

func TestOwnMachineAppliesOnceAfterAnInstallation(t *testing.T) {
	forEachOwnMachine(t, func(t *testing.T, g config.GroupOptions) {
		h := newHandNode(t, 3, g)
		h.imageHere(raft.EntryID{Index: 50, Term: 2}, 40)
		h.settle()
		require.NoError(t, h.Close())
		h.open(3, g, false)
		require.NoError(t, (&Group{h.r}).Serving())
		m, records := h.appended(2, 50, 51, raft.KindData)
		h.say(m, records...)
		h.settle()
		require.Equal(t, 41, h.counted())
	})
}

// The replica has lost its snapshots, and a machine that reports 0 may still hold state.
func TestOwnMachineAppliesOnceAfterARefill(t *testing.T) {
	forEachOwnMachine(t, func(t *testing.T, g config.GroupOptions) {
		h := newHandNode(t, 3, g)
		base := h.imageHere(raft.EntryID{Index: 50, Term: 2}, 40)
		h.settle()
		require.NoError(t, h.Close())
		require.NoError(t, h.disk.RemoveAll("data/groups/0000000000000001/images"))
		h.open(3, g, false)
		h.settle()
		if (&Group{h.r}).Serving() != nil {
			h.imageHere(base.ID, 40)
			require.True(t, h.snapshots.restoreLostState(h.r, h.r.snapshots.store.List()[0]))
			h.snapshots.loop.Notify()
			h.settle()
		}
		m, records := h.appended(2, 50, 51, raft.KindData)
		h.say(m, records...)
		h.settle()
		require.Equal(t, 41, h.counted())
	})
}

// A machine that is ahead of its snapshot may or may not hold the entries in between.
func TestOwnMachineThatIsAheadOfItsSnapshotIsRefused(t *testing.T) {
	g := handStore()
	g.Factory = ownMachines{restored: func(end statemachine.Index) statemachine.Index { return end + 1 }}
	g.ImageEveryEntries = 10

	h := newHandNode(t, 3, g)
	h.imageHere(raft.EntryID{Index: 50, Term: 2}, 40)
	h.settle()
	require.Zero(t, h.r.progress.applied.Load(), "the snapshot is not installed")

	h = &handNode{t: t, disk: disk.New(1), clock: &nodetest.Clock{}}
	h.open(1, g, false)
	h.lead()
	h.commitLarge(12)
	require.NoError(t, h.Close())
	n, err := openNode(h.Opts)
	require.NoError(t, err)
	defer n.Close()
	_, err = n.OpenGroup(g)
	require.ErrorContains(t, err, "the snapshot ends at entry 10, but Applied returns 11")
}
