//go:build long

package kv

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/interleave"
	"github.com/ledgerkv/ledgerkv/internal/harness/interleave/atomic"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/statemachine"
	"github.com/ledgerkv/ledgerkv/statemachine/btree"
)

func TestEveryOrder(t *testing.T) {
	t.Parallel()
	interleave.Test(t,
		interleave.Case{Name: "a store is read while a snapshot replaces its machine", Switches: 2, Try: readWhileReplaced},
		interleave.Case{Name: "a watch begins while something is applied", Switches: 2, Draws: 300, Try: watchWhileApplied},
		interleave.Case{Name: "one watch begins and one ends while something is applied", Switches: 2, Draws: 300,
			Try: watchWhileLeft},
		interleave.Case{Name: "a store is watched while a snapshot replaces its machine", Switches: 2, Draws: 300,
			Try: watchWhileReplaced},
	)
}

// replacedReplica is a replica whose machine is replaced while others read it.
type replacedReplica struct {
	*fakeReplica
	machines atomic.Pointer[kvmachine.Machine]
}

func (r *replacedReplica) Current() *kvmachine.Machine { return r.machines.Load() }

// machineWith returns a machine that has applied the given number of puts of the key.
func machineWith(t *testing.T, puts int) *kvmachine.Machine {
	m := kvmachine.NewMachine(btree.New())
	apply(t, m, puts)
	return m
}

// apply applies so many puts of the key, one after the other.
func apply(t *testing.T, m *kvmachine.Machine, puts int) {
	for range puts {
		entry := statemachine.Entry{Index: m.Applied() + 1, Body: kvmachine.AppendPut(nil, key, nil)}
		require.NoError(t, m.Apply([]statemachine.Entry{entry}, entry.Index, make([]statemachine.Result, 1)))
	}
}

// readWhileReplaced: a reader finds the old state or the new one, and never a closed machine.
func readWhileReplaced(t *testing.T, together func(...func())) {
	before, after := machineWith(t, 1), machineWith(t, 2)
	r := &replacedReplica{fakeReplica: &fakeReplica{}}
	r.machines.Store(before)
	s := storeOn(r)
	together(func() {
		item, err := s.Get(ctx, key)
		require.NoError(t, err)
		require.Positive(t, item.Version)
		all, err := s.Range(ctx, RangeOptions{})
		require.NoError(t, err)
		require.Len(t, all.Items, 1)
	}, func() {
		r.machines.Store(after)
		require.NoError(t, before.Close())
	})
}

// watching is a watcher with what it has got.
type watching struct {
	*kvmachine.Watcher
	woken atomic.Bool
	next  Revision
}

func watchFrom(r storeGroup, next Revision) *watching {
	w := &watching{next: next}
	w.Watcher = kvmachine.WatchReplica(r, WatchOptions{Revision: next, Progress: true}, func() { w.woken.Store(true) })
	return w
}

// take reads all available batches. It checks that they match the history without a gap, and that
// progress is reported only after the events.
func (w *watching) take(t *testing.T) {
	for {
		batch, ok, err := w.Next()
		require.NoError(t, err)
		if !ok {
			return
		}
		for _, e := range batch.Events {
			require.Equal(t, w.next, e.Item.ModRevision)
			w.next++
		}
		require.Equal(t, w.next-1, batch.Revision)
		w.Report()
	}
}

// finish takes what came after, if the watcher was told that there is something.
func (w *watching) finish(t *testing.T, last Revision) {
	if w.woken.Load() {
		w.take(t)
	}
	require.Equal(t, last+1, w.next)
	w.Close()
}

func watchWhileApplied(t *testing.T, together func(...func())) {
	m := machineWith(t, 2)
	w := watchFrom(&fakeReplica{current: m}, 2)
	together(func() { w.take(t) }, func() { apply(t, m, 2) })
	w.finish(t, 4)
}

func watchWhileLeft(t *testing.T, together func(...func())) {
	m := machineWith(t, 1)
	r := &fakeReplica{current: m}
	first, second := watchFrom(r, 1), watchFrom(r, 1)
	first.take(t)
	together(func() { first.Close() }, func() { second.take(t) }, func() { apply(t, m, 2) })
	second.finish(t, 3)
}

// watchWhileReplaced: the watch continues on the new machine after the last event of the old one.
func watchWhileReplaced(t *testing.T, together func(...func())) {
	before, after := machineWith(t, 1), machineWith(t, 3)
	r := &replacedReplica{fakeReplica: &fakeReplica{}}
	r.machines.Store(before)
	w := watchFrom(r, 1)
	together(func() { w.take(t) }, func() {
		apply(t, before, 1)
		r.machines.Store(after)
		require.NoError(t, before.Close())
	})
	w.finish(t, 3)
}
