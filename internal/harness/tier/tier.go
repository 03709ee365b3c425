package tier

import (
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"strings"
)

// Long reports whether the build tag "long" is set. It is not a constant, so that both forms of a test
// share the build cache.
var Long = hasBuildTag("long")

func hasBuildTag(tag string) bool {
	info, ok := debug.ReadBuildInfo()
	return ok && slices.ContainsFunc(info.Settings, func(s debug.BuildSetting) bool {
		return s.Key == "-tags" && slices.Contains(strings.Split(s.Value, ","), tag)
	})
}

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
