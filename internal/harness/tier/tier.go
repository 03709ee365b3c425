package tier

import "math/rand/v2"

// Pick returns long if the build tag "long" is set, and short otherwise.
func Pick[T any](short, long T) T {
	if Long {
		return long
	}
	return short
}

// Seed returns the seed for a randomized test that was not given one: 1 by default, and a random seed
// if the build tag "long" is set. It never returns 0. The test should log the seed.
func Seed() uint64 { return Pick(1, 1+rand.Uint64N(1<<53)) }
