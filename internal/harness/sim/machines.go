package sim

import (
	"math/rand/v2"

	"github.com/ledgerkv/ledgerkv/internal/harness/enginetest"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
	"github.com/ledgerkv/ledgerkv/statemachine/btree"
)

// memoryMachines opens the store over B-trees, which keep nothing over a crash.
type memoryMachines struct{}

func (memoryMachines) Open(statemachine.Place) (statemachine.Machine, error) {
	return kvmachine.NewMachine(btree.New()), nil
}
func (memoryMachines) Drop(statemachine.Place) error           { return nil }
func (memoryMachines) Epochs(uint64, string) ([]uint64, error) { return nil, nil }

// modelMachines opens the store over model engines. A crash rolls them back to any batch at or
// after the one that they reported as durable.
type modelMachines struct{ models *enginetest.Models }

func (m modelMachines) Open(p statemachine.Place) (statemachine.Machine, error) {
	return kvmachine.NewMachine(indexedModel{m.models.Open(p)}), nil
}

// indexedModel lists the keys of leases as Pebble does, so that the store does not hold them.
type indexedModel struct{ *enginetest.Model }

func (m indexedModel) View(revision statemachine.Revision) (statemachine.View, error) {
	view, err := m.Model.View(revision)
	if err != nil {
		return nil, err
	}
	return indexedView{view}, nil
}

type indexedView struct{ statemachine.View }

func (v indexedView) LeaseKeys(lease uint64, from []byte, fn func([]byte) bool) error {
	return v.Range(statemachine.RangeOptions{From: from, KeysOnly: true}, func(item statemachine.Item) bool {
		return item.Lease != lease || fn(item.Key)
	})
}

func (indexedView) SyncLeaseIndex(func(func(uint64, []byte) bool) error) error { return nil }

func (m modelMachines) Drop(p statemachine.Place) error {
	m.models.Drop(p)
	return nil
}

func (m modelMachines) Epochs(group uint64, _ string) ([]uint64, error) {
	return m.models.Epochs(group), nil
}

// newMachine returns a machine outside the cluster that decides as the replicas do.
func (w *World) newMachine() *kvmachine.Machine {
	m := kvmachine.NewMachine(btree.New())
	kvmachine.TuneStreams(m, w.Plan.Streams.Tuning)
	return m
}

// MemoryMachines returns a store over B-trees for the KV group of a Scenario, and nil for the log.
func MemoryMachines(_ int, group raft.GroupID) (statemachine.Factory, func(*rand.Rand)) {
	if group != 1 {
		return nil, nil
	}
	return memoryMachines{}, nil
}

// ModelMachines is like MemoryMachines, but uses model engines.
func ModelMachines(_ int, group raft.GroupID) (statemachine.Factory, func(*rand.Rand)) {
	if group != 1 {
		return nil, nil
	}
	models := &enginetest.Models{}
	return modelMachines{models}, models.Crash
}
