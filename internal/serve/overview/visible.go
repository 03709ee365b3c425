package overview

import "slices"

// limitTo removes from the cluster page the groups that sees does not accept. The problems keep their codes,
// severities and nodes, so that all viewers agree on the cluster's health.
func (c *Cluster) limitTo(sees func(group string) bool) {
	if sees("") {
		return
	}
	c.Tables = nil // A program's tables can name any group.
	c.Groups = slices.DeleteFunc(c.Groups, func(g Group) bool { return !sees(g.Name) })
	leads := map[string]int{}
	for _, g := range c.Groups {
		leads[g.Leader]++
	}
	for i := range c.Nodes {
		c.Nodes[i].Leads = leads[c.Nodes[i].ID]
	}
	for i := range c.Problems {
		p := &c.Problems[i]
		all := len(p.Groups)
		p.Groups = slices.DeleteFunc(p.Groups, func(name string) bool { return !sees(name) })
		// Free text can name any group, even a dropped one. So it stays only if it is about the viewer's groups.
		if all == 0 || len(p.Groups) < all {
			p.Text = "the details need a right on all groups"
			p.Next = "ask an administrator"
		}
	}
}
