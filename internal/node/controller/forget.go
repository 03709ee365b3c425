package controller

import (
	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/raft"
)

// forgetDeparted forgets the nodes that nothing refers to any more.
func (c *Loop) forgetDeparted(s *catalog.State) error {
	if s == c.forgotAt || !s.MayHaveForgotten() || c.node.Links.Transport == nil {
		return nil
	}
	err := c.node.identity.ForgetAllBut(c.referencedNodes(s))
	if err == nil {
		c.forgotAt = s
	}
	return err
}

// referencedNodes returns the nodes that must not be forgotten, besides the current members and peers.
func (c *Loop) referencedNodes(s *catalog.State) map[raft.NodeID]bool {
	n := c.node
	keep := map[raft.NodeID]bool{n.ID(): true}
	for _, x := range s.Nodes {
		keep[x.ID] = true
	}
	// A first configuration from Peers names no directories, and relies on the pins. Its group may not be open.
	for _, p := range n.Opts.Peers {
		keep[p.ID] = true
	}
	for _, m := range n.identity.ClusterFile().Catalog.Members.Members {
		keep[m.ID] = true
	}
	return keep
}
