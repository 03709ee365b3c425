package engines

import "testing"

// CheckpointSmallStores lets stores of any size use checkpoints during a test, which must not be parallel.
func CheckpointSmallStores(t *testing.T) {
	before := minCheckpointBytes
	minCheckpointBytes = 0
	t.Cleanup(func() { minCheckpointBytes = before })
}
