// Package replacements simulates deployments that replace all replicas of a service. It has only tests. They run
// real hosts under testing/synctest, with disks, a network, DNS caches and an archive in memory.
//
//	go test ./internal/harness/sim/replacements                           fixed seeds; -tags long draws new ones
//	go test ./internal/harness/sim/replacements -seeds 3000 -timeout 0    many; -scenario selects one kind
//	go test ./internal/harness/sim/replacements -seed 7 -seeds 1 -v -logs one, with the nodes' logs
//
// A seed selects a scenario and its parameters. It does not order goroutines, so a replay may need -count.
// The checks are listed in checks_test.go.
//
// The network has no TLS. It refuses connections between nodes that share no secret.
package replacements
