// Package restores simulates groups that begin in the archive: Host.RestoreGroup, also in the place of a running
// store, and the placed groups of a cluster that has lost all its disks. It has only tests. They run real hosts under
// testing/synctest, on kvtest's disks and network, with an archive in memory.
//
//	go test ./internal/harness/sim/restores                                        fixed seeds; -tags long draws new ones
//	go test ./internal/harness/sim/restores -run Seeds -seeds 300 -timeout 0 -v    many, and what they have reached
//	go test ./internal/harness/sim/restores -run Seeds -seed 7 -seeds 1 -v -logs   one, with the nodes' logs
//
// A seed selects a cluster, its restores, and faults that strike when a node reaches a step of a restore. It does not
// order goroutines, so a replay may need -count. The steps and faults are listed in faults_test.go, and the checks in
// checks_test.go. Those of replacements are in swap_test.go and replace_test.go.
package restores
