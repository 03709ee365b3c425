package cluster

import (
	"context"
	"slices"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// This file changes the members of a cluster whose servers are too old to have a catalog.

// predatesCatalog reports whether some of the nodes may run a release without a catalog.
func predatesCatalog(nodes []client.NodeStatus) bool {
	cluster := reportedCluster(nodes)
	if slices.ContainsFunc(cluster.Groups, func(g model.GroupInfo) bool { return !g.Declared }) {
		return false
	}
	older := func(n client.NodeStatus) bool { return n.Reachable && n.Report.Cluster == nil }
	return cluster.ID == "" || slices.ContainsFunc(nodes, older)
}

// fanOut checks all groups, and then changes them one at a time.
func (c *MemberCommand) fanOut(ctx context.Context, call *cli.Call, cl *client.Client, groups []string, w goal) error {
	if len(groups) > 1 {
		if err := c.firstRefusal(ctx, cl, groups, w); err != nil {
			return c.refuseAll(call, groups, err)
		}
	}
	return c.inGroups(ctx, call, cl, groups, w, clusterChange{})
}
