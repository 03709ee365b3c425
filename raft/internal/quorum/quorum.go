package quorum

import (
	"cmp"
	"slices"
)

// Majority returns the size of a majority of n voters, where n must be positive.
func Majority(n int) int { return n/2 + 1 }

// Reached returns the largest v such that a majority of the voters has a value of at least v. The
// slice holds one value per voter and must not be empty. Reached reorders the slice, but does not
// retain it.
func Reached[T cmp.Ordered](values []T) T {
	slices.Sort(values)
	return values[len(values)-Majority(len(values))]
}

// Outcome is the state of a vote.
type Outcome uint8

const (
	// Pending means that the vote is not decided yet.
	Pending Outcome = iota
	// Won means that a majority has granted its vote.
	Won
	// Lost means that so many voters have refused that a majority is impossible.
	Lost
)

// String returns the outcome's name in lower case.
func (o Outcome) String() string {
	switch o {
	case Won:
		return "won"
	case Lost:
		return "lost"
	}
	return "pending"
}

// Tally counts the votes of one set of voters.
type Tally struct {
	// Voters is the number of voters. Granted counts those that have granted their vote, and
	// Refused counts those that have refused it.
	Voters, Granted, Refused int
}

// Outcome returns the state of the vote. A vote without voters cannot be won.
func (t Tally) Outcome() Outcome {
	switch need := Majority(t.Voters); {
	case t.Granted >= need:
		return Won
	case t.Voters-t.Refused < need:
		return Lost
	}
	return Pending
}

// Both returns the outcome of a vote that must be won in two sets of voters. The argument a is the
// outcome in one set, and b is the outcome in the other set.
func Both(a, b Outcome) Outcome {
	switch {
	case a == Lost || b == Lost:
		return Lost
	case a == Won && b == Won:
		return Won
	}
	return Pending
}
