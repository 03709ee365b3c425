// Package statemachine defines the interfaces for replicated state machines and their storage.
//
// A [Machine] turns committed entries into state. The node calls it from a single goroutine. An
// [Engine] is a versioned, ordered map in which a machine can keep its state: statemachine/btree
// keeps it in memory, and statemachine/pebble on disk. Package statemachine/smtest has a reference
// model and the conformance tests for engines.
package statemachine
