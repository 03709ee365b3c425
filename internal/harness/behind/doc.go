// Package behind makes node 0 of a kvtest cluster fall behind, in each of the ways that Faults lists.
// The tests of readiness and of every kind of stream share it. Each runs in a testing/synctest
// bubble, so sleeping takes no time.
package behind
