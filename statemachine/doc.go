// Package statemachine defines the interfaces for replicated state machines and their storage.
//
// A [Machine] builds its state by applying committed log entries. The node applies entries from one
// goroutine at a time. An [Engine] is an ordered map that also keeps past versions of its keys. A
// Machine can store its state in an Engine. Package statemachine/btree provides an in-memory
// engine, and statemachine/pebble provides an on-disk engine. Package statemachine/smtest has the
// conformance tests for machines.
package statemachine
