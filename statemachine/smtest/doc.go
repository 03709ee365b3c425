// Package smtest provides conformance tests for state machines. Call [RunMachine] from the tests of every
// statemachine.Machine.
//
// Randomized tests log their seed. To repeat a run, set the environment variable LEDGERKV_SEED to
// that seed.
package smtest
