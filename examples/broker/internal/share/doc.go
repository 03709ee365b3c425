// Package share keeps the clients of one host from using up a limit on stored things, such as topics.
//
// A host may add three quarters of what the others leave. The counts are in memory, so after a
// restart a host may add three quarters of what is left by then.
package share
