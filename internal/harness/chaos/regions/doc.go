// Regions runs five nodes in three simulated regions, on default settings, and checks that distance alone causes no
// error and no election.
//
//	go run ./internal/harness/chaos/regions -for 10m
//
// Each node is a process with an embedded store. The connections between them pass through package proxy, which
// delays them: a round trip takes 80 ms between the first two regions, 170 ms between the last two, and 250 ms
// between the first and the last. No region has a majority.
//
// Every node writes and queries a table, takes a shared lock, and works on a shared stream of jobs. The run fails if
//
//   - an operation fails, takes longer than 30 s, or returns a wrong result;
//   - a node is ever not ready, or a worker logs a warning;
//   - the term of a group changes after all nodes are ready;
//   - a job is not done at the end;
//   - a node measures a shorter round trip than it should, which means that it has bypassed the proxy.
//
// A failed run keeps the nodes' directories and logs.
package main
