package main

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// nodesByCluster maps each cluster ID to the nodes that report it.
func nodesByCluster(nodes []nodeJSON) map[string][]string {
	clusters := map[string][]string{}
	for _, n := range nodes {
		if n.Cluster != nil && n.Cluster.ID != "" {
			clusters[n.Cluster.ID] = append(clusters[n.Cluster.ID], orDash(n.ID))
		}
	}
	return clusters
}

// clusterLines returns a line with the cluster's ID, or one for each cluster if there are several.
func clusterLines(nodes []nodeJSON) (lines []string) {
	clusters := nodesByCluster(nodes)
	for _, id := range slices.Sorted(maps.Keys(clusters)) {
		line := "cluster ID " + orDash(id)
		if len(clusters) > 1 {
			line += " on " + strings.Join(clusters[id], ", ")
		}
		lines = append(lines, line)
	}
	return lines
}

// splitOf returns an error if nodes disagree about their cluster.
func splitOf(nodes []nodeJSON) error {
	var reasons []string
	if lines := clusterLines(nodes); len(lines) > 1 {
		reasons = lines
	}
	for _, n := range nodes {
		if n.foreign {
			reasons = append(reasons, fmt.Sprintf("%s: %s", n.Client, orDash(n.Error)))
		}
		// An empty node that a cluster calls is about to rejoin it.
		if c := n.Cluster; c != nil && len(c.Conflicts) > 0 && (c.ID != "" || c.Waiting == "") {
			reasons = append(reasons, orDash(c.Conflicts[0]))
		}
	}
	if reasons == nil {
		return nil
	}
	return errors.New("the nodes disagree about their cluster: " + strings.Join(reasons, "; "))
}
