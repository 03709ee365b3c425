package enginetest

import (
	"math/rand/v2"
	"slices"
	"sync"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

// Models simulates a node's disk, with one [Model] per group and epoch (see [statemachine.Place]).
// A test's statemachine.Factory can get its engines from Models.Open. An engine's data remains
// after the engine is closed. Models is safe for concurrent use. The zero value is empty and ready
// for use.
type Models struct {
	// HoldCommits makes Open and Crash lose every batch that is not durable. Set it before the first use.
	HoldCommits bool

	mu sync.Mutex
	// models is guarded by mu. It is sorted by group and epoch, so that a crash visits the models in
	// the same order each time.
	models []placedModel
}

// placedModel is the newest handle of the model at a place.
type placedModel struct {
	group, epoch uint64
	model        *Model
}

// find returns the index of a place's model, or the index at which to insert it.
func (s *Models) find(group, epoch uint64) (int, bool) {
	return slices.BinarySearchFunc(s.models, placedModel{group: group, epoch: epoch}, func(a, b placedModel) int {
		return slices.Compare([]uint64{a.group, a.epoch}, []uint64{b.group, b.epoch})
	})
}

// Open reopens the model for p's group and epoch (see Model.Reopen), or creates an empty one. It
// ignores p.Dir. Any Model that Open returned earlier for that group and epoch becomes unusable.
func (s *Models) Open(p statemachine.Place) *Model {
	s.mu.Lock()
	defer s.mu.Unlock()
	i, ok := s.find(p.Group, p.Epoch)
	switch {
	case !ok:
		s.models = slices.Insert(s.models, i, placedModel{group: p.Group, epoch: p.Epoch, model: NewModel()})
	case s.HoldCommits:
		s.models[i].model = s.models[i].model.loseHeld()
	default:
		s.models[i].model = s.models[i].model.Reopen()
	}
	return s.models[i].model
}

// Drop removes the model for p's group and epoch, if there is one. The removed Model becomes
// unusable.
func (s *Models) Drop(p statemachine.Place) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if i, ok := s.find(p.Group, p.Epoch); ok {
		s.models[i].model.Reopen()
		s.models = slices.Delete(s.models, i, i+1)
	}
}

// Epochs returns the epochs (see [statemachine.Place]) for which a group has a model, in ascending
// order.
func (s *Models) Epochs(group uint64) []uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	var epochs []uint64
	for _, p := range s.models {
		if p.group == group {
			epochs = append(epochs, p.epoch)
		}
	}
	return epochs
}

// Settle calls Model.Settle on each model.
func (s *Models) Settle(rng *rand.Rand) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.models {
		p.model.Settle(rng)
	}
}

// Crash calls Model.Crash on each model. Every Model that Open has returned becomes unusable. Call
// Open again to access the surviving data.
func (s *Models) Crash(rng *rand.Rand) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range s.models {
		if s.HoldCommits {
			s.models[i].model = s.models[i].model.loseHeld()
		} else {
			s.models[i].model = s.models[i].model.Crash(rng)
		}
	}
}
