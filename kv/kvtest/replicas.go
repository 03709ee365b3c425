package kvtest

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/ledgerkv/ledgerkv/node"
)

// Replicas returns the numbers of the nodes in the deployment, the oldest first. Those are all nodes, running or
// not, except for the ones that [Cluster.StopReplicas] has stopped. Safe for concurrent use.
func (c *Cluster) Replicas() []int {
	var replicas []int
	for i := range c.Size() {
		if !c.member(i).retired.Load() {
			replicas = append(replicas, i)
		}
	}
	return replicas
}

// AddReplicas starts n nodes with new names, addresses and disks, and returns their numbers. Their seeds are the
// nodes of the deployment. AddReplicas waits until the new nodes are ready (kv.Host.Ready), as a deployer does, and
// fails the test if that takes more than a minute. It needs Options.Voters.
func (c *Cluster) AddReplicas(n int) []int {
	c.t.Helper()
	if c.opts.Voters == 0 || n < 0 {
		c.t.Fatalf("kvtest: AddReplicas: expected Options.Voters and a number of 0 or more, found %d and %d",
			c.opts.Voters, n)
	}
	added := c.startReplicas(n)
	c.awaitReady(added)
	return added
}

// StopReplicas closes the given nodes at the same time, waits until they have stopped, and takes them out of the
// deployment. With Options.Voters, they hand their votes to the nodes that remain; see kv.Host.Close.
// [Cluster.Restart] brings a node back with its disk.
func (c *Cluster) StopReplicas(nodes ...int) {
	var stops sync.WaitGroup
	for _, i := range slices.Compact(slices.Sorted(slices.Values(nodes))) {
		c.member(i).retired.Store(true)
		stops.Go(func() { c.Stop(i) })
	}
	stops.Wait()
}

// bootstrap starts a cluster with Options.Voters. The voters start first, so that node 0 is one of them.
func (c *Cluster) bootstrap(nodes int) {
	c.t.Helper()
	voters := c.startReplicas(min(nodes, c.opts.Voters))
	c.hastenElections()
	c.awaitReady(voters)
	c.SetLeader(0)
	c.AddReplicas(nodes - len(voters))
}

func (c *Cluster) startReplicas(n int) (started []int) {
	c.t.Helper()
	for range n {
		started = append(started, c.newMember().index) // first, so that all of them get the same seeds
	}
	for _, i := range started {
		c.Restart(i)
	}
	return started
}

func (c *Cluster) awaitReady(nodes []int) {
	c.t.Helper()
	for _, i := range nodes {
		await(c.t, fmt.Sprintf("waiting until %s is ready", c.ID(i)), func(context.Context) error {
			return c.Host(i).Ready()
		})
	}
}

// configureReplica sets the options of automatic membership.
func (c *Cluster) configureReplica(m *member, opts *node.Options) {
	opts.Voters = c.opts.Voters
	opts.AllowJoin = true // The simulated network has no TLS, so no secret can admit a node.
	opts.Listen = m.peer().Address
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, other := range c.members {
		if !other.retired.Load() {
			opts.Seeds = append(opts.Seeds, other.peer().Address)
		}
	}
}
