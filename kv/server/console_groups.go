package server

import (
	"context"
	"errors"
	"net"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/serve/service"
	"github.com/ledgerkv/ledgerkv/internal/store/clusterinfo"
	"github.com/ledgerkv/ledgerkv/kv/server/internal/console"
	"github.com/ledgerkv/ledgerkv/node"
)

// consoleGroups returns the groups that this node serves, and those that are on other nodes.
func (s *Server) consoleGroups() (groups []console.Group) {
	here := map[string]bool{}
	for _, served := range s.all() {
		if g := s.lookup(served.Name); !errors.Is(g.Err, service.ErrAbsent) {
			here[g.Name] = true
			groups = append(groups, console.Group{Name: g.Name, Log: g.Log})
		}
	}
	n := s.node.Load()
	if n == nil {
		return groups
	}
	connected := map[node.NodeID]bool{}
	for _, p := range n.Peers() {
		connected[p.ID] = p.Connected
	}
	for _, g := range n.Cluster().Groups {
		// A declared group that this node holds and does not serve is not meant for clients.
		if here[g.Name] || (g.Local && g.Placement == nil) {
			continue
		}
		var reached, others []string
		for _, m := range g.Members.Members {
			name := string(clusterinfo.Label(g.Members, m.ID))
			if connected[m.ID] {
				reached = append(reached, name)
			} else if m.ID != n.ID() {
				others = append(others, name)
			}
		}
		if nodes := slices.Concat(reached, others); len(nodes) > 0 {
			groups = append(groups, console.Group{Name: g.Name, Log: !g.Machine, Elsewhere: nodes})
		}
	}
	return groups
}

// adminAddresses returns the addresses of the nodes' admin ports, as far as they are configured or reported.
func (s *Server) adminAddresses(ctx context.Context) map[string]string {
	addresses := map[string]string{}
	for _, n := range s.overview.Look(ctx).Nodes {
		host, _, err := net.SplitHostPort(n.Status.Admin)
		if err == nil && host != "" && !net.ParseIP(host).IsUnspecified() {
			addresses[n.ID] = n.Status.Admin
		}
	}
	return addresses
}
