package kv

import "testing"

// CheckpointSmallStores lets stores of any size use checkpoints during a test, which must not be parallel.
func CheckpointSmallStores(t *testing.T) {
	before := minCheckpointBytes
	minCheckpointBytes = 0
	t.Cleanup(func() { minCheckpointBytes = before })
}

// StartOver makes a host set its data aside and continue as an empty node.
func StartOver(h *Host) { h.startOver("a test asks for it") }
