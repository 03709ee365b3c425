// Package smtest provides conformance tests for engines and state machines, and a reference engine.
//
// Call [RunEngine] from the tests of every statemachine.Engine, and [RunMachine] from those of
// every statemachine.Machine.
//
// [Model] is the reference engine that others are compared with. It also simulates a disk: Crash
// reverts it to a committed batch that is no older than the durable one, and the test decides what
// becomes durable (Flush, Settle). [Models] holds the models of one node. The simulator uses it
// instead of Pebble.
//
// Randomized tests log their seed. Set LEDGERKV_SEED to repeat a run.
package smtest
