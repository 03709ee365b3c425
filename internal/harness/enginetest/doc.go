// Package enginetest provides conformance tests for engines, and a reference engine.
//
// Call [RunEngine] from the tests of every statemachine.Engine.
//
// [Model] is the reference engine that other engines are compared with. Model also simulates a
// disk. Your test makes committed batches durable by calling [Model.Flush] or [Model.Settle].
// [Model.Crash] can lose the batches that are not yet durable. [Models] holds all the Model engines
// of one simulated node. LedgerKV's test simulator uses Models instead of Pebble.
//
// Randomized tests log their seed. To repeat a run, set the environment variable LEDGERKV_SEED to
// that seed.
package enginetest
