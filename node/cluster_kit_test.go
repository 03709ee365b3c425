package node_test

import (
	"testing"

	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/node/clustertest"
	"github.com/ledgerkv/ledgerkv/node"
)

// cluster shows the nodes of a test cluster through the public API.
type cluster struct{ *clustertest.Cluster }

func newCluster(t *testing.T, size int, groups ...node.GroupOptions) cluster {
	c := cluster{clustertest.New(t, size)}
	for _, g := range groups {
		c.Groups = append(c.Groups, bridge.GroupOptions(g))
	}
	return c
}

// ledByFirst starts a cluster whose log group is led by n1, and returns n1's replica.
func ledByFirst(t *testing.T, size int) (cluster, *node.Group) {
	c, g := clustertest.LedByFirst(t, size)
	return cluster{c}, bridge.PublicGroup(g)
}

func storeGroup() node.GroupOptions { return node.GroupOptions(clustertest.StoreGroup().GroupSettings) }

func logGroup() node.GroupOptions { return node.GroupOptions(clustertest.LogGroup().GroupSettings) }

func (c cluster) options(id node.NodeID) node.Options { return node.Options(c.Options(id).Settings) }

func (c cluster) start(id node.NodeID) *node.Node { return bridge.PublicNode(c.Start(id)) }

func (c cluster) startWith(opts node.Options) *node.Node {
	return bridge.PublicNode(c.StartWith(bridge.Options(opts)))
}

func (c cluster) node(id node.NodeID) *node.Node { return bridge.PublicNode(c.Nodes[id]) }

func (c cluster) nodes() map[node.NodeID]*node.Node {
	all := map[node.NodeID]*node.Node{}
	for id := range c.Nodes {
		all[id] = c.node(id)
	}
	return all
}

func (c cluster) leader(group string) *node.Group { return bridge.PublicGroup(c.Leader(group)) }
