package controller

import (
	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
)

// This file passes whether authentication is enabled from a store to the catalog, and from there to the ports.

// AuthView returns what the node knows about authentication without asking a store. Any goroutine.
func (c *Loop) AuthView() (v catalog.AuthView) {
	n := c.node
	if recorded := c.auth.Load(); recorded != nil {
		v = *recorded
	}
	v.Joined = n.identity.Joined()
	v.Restored = n.Timeline() != 0
	v.Pending = !v.Known && c.isExpected(v.Joined)
	return v
}

// isExpected reports whether the node has a catalog, or can count on getting one from the cluster that it joined.
func (c *Loop) isExpected(joined bool) bool {
	n := c.node
	return n.identity.HasCatalog() || joined
}

// reportAuth tells the catalog the state of a group that this node leads.
func (c *Loop) reportAuth(r *replica.Replica, s *catalog.State) {
	report := catalog.AuthReport{Definition: r.Definition(), Auth: r.Auth()}
	if s.LacksAuth(&report) {
		c.commands = append(c.commands, catalog.Command{Auth: new(report)})
	}
}
