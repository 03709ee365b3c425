package config

import (
	"math/rand/v2"

	"github.com/ledgerkv/ledgerkv/node/model"
)

// Under Options.Manual, a node runs on its harness's goroutine, and the same Options.Seed leads to the same run. Code
// that needs a goroutine or a random identity gets it here. Any other test of Manual has one of these reasons:
//
//   - It starts what runs by itself: the loops, a group's own applier, the log's queue, the journal's flushes, and the
//     search for rivals.
//   - It waits for a loop, which only the harness turns: a resignation, or a wait for the syncer.
//   - It leaves a slow peer or lookup behind, which takes a timer: askAll and resolveSeed.
//   - It counts the woken loops, which would slow a running node.

// UUIDSource returns the function that makes a directory's UUID. Only a harness gets it from the seed, because a wiped
// directory must not get its former UUID.
func (o *Options) UUIDSource(seeded *rand.Rand) func() model.UUID {
	if !o.Manual {
		return RandomUUID
	}
	return func() (u model.UUID) {
		for i := range u {
			u[i] = byte(seeded.Uint32())
		}
		return u
	}
}

// randomForName returns the random part of a node's name. Nodes with the same seed must get different names, so only
// a harness gets it from the seed.
func (o *Options) randomForName() uint64 {
	if o.Manual {
		return rand.NewPCG(o.Seed, 1).Uint64()
	}
	return rand.Uint64()
}
