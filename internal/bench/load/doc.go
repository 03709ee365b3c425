// Package load generates load on stores and measures the results.
//
// A System is a store that can be started. A Cluster is a running store, which performs one Op at a
// time for each caller. Run drives a Cluster through a Phase. In a closed loop, a fixed number of
// callers each wait for a response before the next request. In an open loop, operations start at a
// fixed rate regardless of the responses, and latency counts from their scheduled start. Run
// returns a Measure: the number of operations, latencies as HDR histograms, both over time, and the
// cost in CPU time, bytes, flushes and memory.
//
// The package knows no particular store or workload. The workloads are in package suite, LedgerKV's
// System is in package ours, and other stores are in the module bench/peers. Optional capabilities
// are detected by type assertion: a Cluster that counts its flushes is a FlushCounter, and one
// whose nodes can be stopped is an Operator.
package load
