// Soak runs three embedded replicas with a constant amount of live data, and checks that their costs level off.
//
//	go run ./internal/harness/chaos/soak -engine pebble -for 1h
//
// Each replica is a process with GOMEMLIMIT=192MiB, as in a container of 256 MiB. At a fixed rate, it replaces rows of
// a table with two indexes, takes rows from a queue table, puts rows with a TTL, and adds jobs for the workers of
// all replicas. The run fails if
//
//   - a replica's anonymous resident memory passes 256 MiB;
//   - an operation fails or takes longer than a minute, or a replica has wrong data at the end;
//   - a cost does not level off; see costs;
//   - a replica takes fewer than two snapshots, or trims its log less than twice, after the first third of the run.
//
// The last two rules apply to runs of at least 30 minutes. An interrupted run prints its summary and fails. A run
// that fails for another reason keeps the replicas' directories and logs. Soak reads /proc, so it needs Linux.
package main
