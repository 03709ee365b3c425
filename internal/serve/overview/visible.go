package overview

import (
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/rights"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// limitTo removes what a viewer may not see.
func (c *Cluster) limitTo(sight rights.Sight) {
	if sight.Details("") {
		return
	}
	c.Tables = nil // A program's tables can name any group.
	c.Groups = slices.DeleteFunc(c.Groups, func(g Group) bool { return !sight.Names(g.Name) })
	leads := map[string]int{}
	for _, g := range c.Groups {
		leads[g.Leader]++
	}
	for i := range c.Nodes {
		n := &c.Nodes[i]
		n.Leads = leads[n.ID]
		n.Status = sight.Status(n.Status)
	}
	for i := range c.Problems {
		p := &c.Problems[i]
		seen := sight.Problem(model.Problem{Groups: p.Groups, Cause: p.Text, Next: p.Next})
		p.Groups, p.Text, p.Next = seen.Groups, seen.Cause, seen.Next
	}
}
