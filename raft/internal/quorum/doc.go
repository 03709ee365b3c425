// Package quorum computes majorities. [Reached] finds the highest value, such as a log index, that
// a majority of voters has reached. [Tally] determines the outcome of a vote.
//
// The package has no notion of nodes or configurations. During a membership change, a decision may
// need majorities of both the old and the new voters (joint consensus, Raft thesis §4.3). In that
// case, call [Reached] for each set of voters and use the lower result. For a vote, combine the two
// outcomes with [Both].
package quorum
