// Package testcluster runs real nodes with their client ports in one process, over connections and
// disks in memory, and injects faults into them. It opens no socket and no file, so it works in the
// virtual time of testing/synctest:
//
//	testcluster.Run(t, testcluster.Options{Nodes: 3}, func(t *testing.T, c *testcluster.Cluster) {
//		remote, link := c.Client(client.Options{})
//		_, err := remote.Put(t.Context(), key, value)
//		link.Break()
//		c.Crash(c.Leader(testcluster.StoreGroup))
//	})
//
// A Cluster has a key-value group and a log group. A Link is the network between one client and the
// nodes. Nodes are numbered from 0.
package testcluster
