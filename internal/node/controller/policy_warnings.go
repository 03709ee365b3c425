package controller

import (
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
)

// outgrownSeeds returns a warning if nodes have joined as voters that a deployer may stop for good. Any goroutine.
func (c *Loop) outgrownSeeds(s *catalog.State) string {
	o := &c.node.Opts
	voters := len(s.Voters())
	if o.Voters > 0 || s.Automatic() || len(o.Seeds) == 0 || voters <= max(len(o.Seeds), len(o.Peers)) {
		return ""
	}
	return fmt.Sprintf("the cluster has more voters (%d) than seeds (%d), and a node that stops keeps its vote; "+
		"remove each node before you stop it for good, or set Voters (--voters) to let the cluster do that",
		voters, len(o.Seeds))
}

func (c *Loop) warnOfOutgrownSeeds(s *catalog.State) {
	warning := c.outgrownSeeds(s)
	if warning != "" && !c.policy.warned {
		c.node.Opts.Logger.Warn(warning)
	}
	c.policy.warned = warning != ""
}

// pendingSettings says why this node's Voters or Zone is not in effect, or returns "". Any goroutine.
func (c *Loop) pendingSettings(s *catalog.State) string {
	o := &c.node.Opts
	switch {
	case !s.Node(c.node.ID()).Stays():
	case announces(o) && !s.Extended && c.unlinkedMember(s) != "":
		return fmt.Sprintf("Voters and Zone take effect once all members run; start or remove %s", c.unlinkedMember(s))
	case s.Automatic() && int(s.Target) != o.Voters:
		return fmt.Sprintf(
			"this node has Voters %d, and the cluster keeps %d until all its nodes have the same setting",
			o.Voters, s.Target)
	}
	return ""
}
