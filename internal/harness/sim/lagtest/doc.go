// Package lagtest runs a cluster of three nodes in memory and makes one of them fall behind, in each
// of the ways that Faults lists. The tests of readiness and of every kind of stream share it. Each
// test runs in a testing/synctest bubble, so sleeping takes no time.
package lagtest
