package node

import (
	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
)

// This file passes whether authentication is enabled from a store to the catalog, and from there to the ports.

func (c *catalogLoop) authView() (v catalog.AuthView) {
	n := c.node
	if recorded := c.auth.Load(); recorded != nil {
		v = *recorded
	}
	v.Joined = n.identity.joined()
	v.Restored = n.Timeline() != 0
	v.Pending = !v.Known && c.isExpected(v.Joined)
	return v
}

// isExpected reports whether the node has a catalog, or can count on getting one from the cluster that it joined.
func (c *catalogLoop) isExpected(joined bool) bool {
	n := c.node
	return n.identity.hasCatalog() || joined
}

// auth returns the state that the replica has applied. Any goroutine.
func (r *replica) auth() (a catalog.Auth) {
	if m, ok := (&Group{r}).Machine().(catalog.AuthMachine); ok {
		a.Version, a.Enabled = m.Auth()
	}
	return a
}

// noteAuth wakes the catalog loop if the state differs from an earlier one. Any goroutine.
func (r *replica) noteAuth(before catalog.Auth) {
	if r.auth() != before {
		r.node.catalog.loop.notify()
	}
}

// reportAuth tells the catalog the state of a group that this node leads.
func (c *catalogLoop) reportAuth(r *replica, s *catalog.State) {
	report := catalog.AuthReport{Definition: r.definition(), Auth: r.auth()}
	if s.LacksAuth(&report) {
		c.commands = append(c.commands, catalog.Command{Auth: new(report)})
	}
}
