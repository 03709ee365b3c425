// Package benchclient runs the benchmark's operations through the remote client. It is all that
// "ledgerkv bench" needs of LedgerKV's benchmark systems, so the binary links none of the code that
// starts clusters.
package benchclient
