// Package quorum computes majorities: the highest value, such as a log index, that a majority of
// voters has reached, and the outcome of a vote.
//
// The package has no notion of nodes or configurations. For a joint configuration, package raft
// computes a result for each of the two sets of voters. Package raft then uses the lower of the two
// results of [Reached], or combines the two outcomes of a vote with [Both] (Raft thesis §4.3).
package quorum
