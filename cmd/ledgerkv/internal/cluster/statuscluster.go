package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// nodesByCluster maps each cluster ID to the nodes that report it.
func nodesByCluster(nodes []NodeJSON) map[string][]string {
	clusters := map[string][]string{}
	for _, n := range nodes {
		if n.Cluster != nil && n.Cluster.ID != "" {
			clusters[n.Cluster.ID] = append(clusters[n.Cluster.ID], output.OrDash(n.ID))
		}
	}
	return clusters
}

// hasTwoSides reports whether nodes of two clusters have responded. The client may have bound itself to one of them
// while it asked, and then has refused the nodes of the other instead of reading their status.
func hasTwoSides(nodes []NodeJSON) bool {
	sides := len(nodesByCluster(nodes))
	if slices.ContainsFunc(nodes, func(n NodeJSON) bool { return n.foreign }) {
		sides++
	}
	return sides > 1
}

// clusterLines returns a line with the cluster's ID, or one for each cluster if there are several.
func clusterLines(nodes []NodeJSON) (lines []string) {
	clusters := nodesByCluster(nodes)
	for _, id := range slices.Sorted(maps.Keys(clusters)) {
		line := "cluster ID " + output.OrDash(id)
		if len(clusters) > 1 {
			line += " on " + strings.Join(clusters[id], ", ")
		}
		lines = append(lines, line)
	}
	return lines
}

// membershipLines lists the voters and the spares of a cluster that chooses them by itself.
func membershipLines(nodes []NodeJSON) []string {
	i := slices.IndexFunc(nodes, func(n NodeJSON) bool {
		return n.Cluster != nil && n.Cluster.Voters > 0 && n.Cluster.Unavailable == ""
	})
	if i < 0 {
		return nil
	}
	var voters, spares []string
	for _, n := range nodes[i].Cluster.Nodes {
		if n.Voter {
			voters = append(voters, describeMember(n))
		} else {
			spares = append(spares, describeMember(n))
		}
	}
	return []string{
		fmt.Sprintf("voters (%d wanted): %s", nodes[i].Cluster.Voters, strings.Join(voters, ", ")),
		"spares: " + cmp.Or(strings.Join(spares, ", "), "none"),
	}
}

func describeMember(n model.NodeInfo) string {
	text := output.OrDash(n.ID)
	if n.Zone != "" {
		text += " in " + output.OrDash(n.Zone)
	}
	switch {
	case n.Leaving && n.Absent:
		text += " (stopped)"
	case n.Leaving:
		text += " (leaving)"
	case n.Absent:
		text += " (absent)"
	}
	return text
}

// splitOf returns an error if nodes disagree about their cluster.
func splitOf(nodes []NodeJSON) error {
	var reasons []string
	if lines := clusterLines(nodes); len(lines) > 1 {
		reasons = lines
	}
	for _, n := range nodes {
		if n.foreign {
			reasons = append(reasons, fmt.Sprintf("%s: %s", n.Client, output.OrDash(n.Error)))
		}
		// An empty node that a cluster calls is about to rejoin it.
		if c := n.Cluster; c != nil && len(c.Conflicts) > 0 && (c.ID != "" || c.Waiting == "") {
			reasons = append(reasons, output.OrDash(c.Conflicts[0]))
		}
	}
	if reasons == nil {
		return nil
	}
	return errors.New("the nodes disagree about their cluster: " + strings.Join(reasons, "; "))
}
