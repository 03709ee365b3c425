// Package kvtest runs LedgerKV clusters for testing programs that use LedgerKV.
//
//	c := kvtest.New(t, 3)
//	service := NewService(c.Client()) // or c.Store(0) for an embedded store
//	c.Crash(c.Leader())
//
// A Cluster runs real nodes in the test's process, with an in-memory network and in-memory disks. A
// Cluster starts in milliseconds and is closed when the test ends. It opens no socket and no file,
// so it also works inside testing/synctest, where nothing waits for an election or a timeout. Running
// nodes still use CPU time for each virtual second, so stop them while a test skips hours. Nodes
// are numbered from 0. By default each node has a store named "kv" and a log named "log".
//
// With Options.Voters, Cluster.AddReplicas and Cluster.StopReplicas act as a deployer or an autoscaler.
// Cluster.RunService starts and stops an embedded service with each node, and Cluster.RunFaults injects
// random faults while the caller's workload runs. The type Processes is a cluster of operating system
// processes, in which a crash is a SIGKILL.
// For a guide, see docs/guides/testing-your-service.md.
//
// The methods of Cluster and Processes fail the test with Fatalf if an operation fails. So call a
// method on the test's goroutine, unless the method is documented as safe for concurrent use.
package kvtest
