package archiver

import (
	"fmt"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/node"
)

// This file reports the groups that a restore or recovery has left out. No prune removes their only copy, so without a
// report a tenant would be missing from the cluster, or stay in the archive, for ever.

// noteLeftOut takes the names of those groups from the catalog of the last call of follow.
func (a *Archiver) noteLeftOut(c *archive.Catalog) {
	a.leftOut = nil
	if len(c.Series) == 0 || ownerOf(c) != keyOf(a.host.Node) {
		return // They were left out of another cluster.
	}
	for _, s := range c.Series {
		for _, g := range s.Groups {
			if g.LeftOut {
				a.leftOut = append(a.leftOut, g.Name)
			}
		}
	}
	slices.Sort(a.leftOut)
	a.leftOut = slices.Compact(a.leftOut)
}

// leftOutMayBeStale reports whether to call follow, because other nodes may have restored or discarded such a group.
func (a *Archiver) leftOutMayBeStale() bool {
	return len(a.leftOut) > 0 && time.Since(a.followedAt) >= idleStandbyInterval
}

// reportLeftOut publishes the names that the cluster has no group for. One that it has may still lack a backup.
func (a *Archiver) reportLeftOut() {
	names := slices.Clone(a.leftOut)
	if len(names) > 0 {
		groups := a.host.Node.Cluster().Groups
		names = slices.DeleteFunc(names, func(name string) bool {
			return slices.ContainsFunc(groups, func(g node.ClusterGroup) bool { return g.Name == name })
		})
	}
	if len(names) == 0 {
		a.state.LeftOut.Store(nil)
		return
	}
	shown := fmt.Sprintf("%q", names[:min(len(names), maxOverdueNames)])
	if more := len(names) - maxOverdueNames; more > 0 {
		shown += fmt.Sprintf(` and %d more, which "ledgerkv backup list" marks`, more)
	}
	a.state.LeftOut.Store(&shown)
}
