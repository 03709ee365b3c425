// Package statemachine defines the interfaces for replicated state machines and their storage.
//
// A [Machine] turns committed entries into state. The node applies entries from one goroutine at a
// time. An [Engine] is a versioned, ordered map in which a machine can keep its state. Package
// statemachine/btree provides an in-memory engine, and statemachine/pebble provides an on-disk
// engine. Package statemachine/smtest has a reference model and the conformance tests for engines.
package statemachine
