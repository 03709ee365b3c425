package cluster

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/connect"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// groupNames returns the names of the cluster's groups, in the order of their ids.
func groupNames(ctx context.Context, c *client.Client) ([]string, error) {
	nodes, err := c.Status(ctx)
	if err != nil {
		return nil, err
	}
	return groupsOn(nodes), nil
}

// groupsOn returns the names of the groups that any of the nodes has, in the order of their ids.
func groupsOn(nodes []client.NodeStatus) []string {
	var groups []client.GroupStatus
	for _, n := range nodes {
		groups = append(groups, n.Groups...)
	}
	slices.SortFunc(groups, func(a, b client.GroupStatus) int { return cmp.Compare(a.ID, b.ID) })
	var names []string
	for _, g := range groups {
		if !slices.Contains(names, g.Name) {
			names = append(names, g.Name)
		}
	}
	return names
}

// reportedCluster returns the cluster as a node's status shows it. It prefers a node that reaches the catalog.
func reportedCluster(nodes []client.NodeStatus) (cluster model.ClusterInfo) {
	for _, n := range nodes {
		if c := n.Report.Cluster; c != nil && c.ID != "" && (cluster.ID == "" || cluster.Unavailable != "") {
			cluster = *c
		}
	}
	return cluster
}

// currentCluster reads the catalog. Without a quorum or the right to do so, it returns what a node last knew.
func currentCluster(ctx context.Context, c *client.Client, nodes []client.NodeStatus) (model.ClusterInfo, error) {
	if cluster := reportedCluster(nodes); cluster.ID == "" || cluster.Unavailable != "" {
		return cluster, nil
	}
	cluster, err := c.Cluster(ctx)
	if errors.Is(err, client.ErrDenied) {
		return reportedCluster(nodes), nil
	}
	return cluster, err
}

// affectedGroups returns those of the groups that are on all nodes, and the groups with a fixed number of
// replicas that have one of the members.
func affectedGroups(cluster *model.ClusterInfo, groups []string, members ...string) (everywhere, placed []string) {
	fixed := map[string]bool{}
	named := func(id string) bool { return slices.Contains(members, id) }
	for _, g := range cluster.Groups {
		fixed[g.Name] = g.Replicas > 0
		if g.Replicas > 0 && !g.Starting && slices.ContainsFunc(slices.Concat(g.Voters, g.Learners), named) {
			placed = append(placed, g.Name)
		}
	}
	for _, name := range groups {
		// A node that lags may still have a group that was dropped.
		if isFixed, listed := fixed[name]; !isFixed && (listed || cluster.ID == "" || cluster.Unavailable != "") {
			everywhere = append(everywhere, name)
		}
	}
	return everywhere, placed
}

// groupsOf returns the group that --group names, or all groups except those that are placed on other nodes.
func groupsOf(ctx context.Context, c *connect.Flags, cl *client.Client, node string) ([]string, error) {
	if c.Group != "" {
		return []string{c.Group}, nil
	}
	nodes, err := cl.Status(ctx)
	if err != nil {
		return nil, err
	}
	groups := groupsOn(nodes)
	elsewhere := map[string]bool{}
	for _, g := range reportedCluster(nodes).Groups {
		elsewhere[g.Name] = g.Replicas > 0 && !slices.Contains(g.Voters, node)
	}
	return slices.DeleteFunc(groups, func(name string) bool { return elsewhere[name] }), nil
}
