package node

import (
	"fmt"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
)

// release is an earlier release of LedgerKV, with what it can open.
type release struct {
	name string
	// format is its highest entry format.
	format uint32
	// timelines: it opens rejoined, recovered and restored directories. catalog: it reads the cluster file.
	timelines, catalog bool
	// extended: it reads catalog format 2.
	extended bool
	// fences: it starts on the directory of a fenced node.
	fences bool
	// restores: it reads catalog format 3.
	restores bool
}

// releases are listed oldest first, as in docs/operations/upgrading.md.
var releases = []release{
	{name: "0.1", format: 1},
	{name: "0.2", format: 4},
	{name: "0.3", format: 7, timelines: true},
	{name: "0.4", format: 8, timelines: true, catalog: true},
	{name: "0.5", format: 8, timelines: true, catalog: true, extended: true},
	{name: "0.6", format: 9, timelines: true, catalog: true, extended: true, fences: true},
	{name: "0.11", format: 9, timelines: true, catalog: true, extended: true, fences: true, restores: true},
}

// Downgrade says how far back a node can be downgraded. Its texts are for people, and may change.
type Downgrade struct {
	// To is the oldest release that can open the node's directory, such as "0.3". It is empty if no earlier
	// release can.
	To string
	// Reason says what rules out older releases, if there are any.
	Reason string
	// EndedBy lists the events that would rule out To.
	EndedBy []string
}

// Downgrade reports whether the node can still return to an earlier release, and what will end that. It
// considers the groups that are open, and does not block.
func (n *Node) Downgrade() Downgrade {
	var d Downgrade
	for _, to := range releases {
		obstacle := n.downgradeObstacle(to)
		if obstacle == "" {
			d.To = to.name
			d.EndedBy = n.downgradeEnds(to)
			break
		}
		d.Reason = obstacle
	}
	return d
}

func (n *Node) canDowngradeTo(name string) bool {
	return slices.ContainsFunc(releases, func(to release) bool {
		return to.name == name && n.downgradeObstacle(to) == ""
	})
}

// downgradeObstacle returns why a release would refuse the directory, or "".
func (n *Node) downgradeObstacle(to release) string {
	for _, r := range n.dataReplicas() {
		// A release refuses a Format entry that it does not know even before that is committed.
		if format := r.ledger.Format(); format > to.format {
			return fmt.Sprintf("group %q has entry format %d", r.opts.Name, format)
		}
	}
	switch {
	case n.catalog.localState().Replaced: // No earlier release reads catalog format 4.
		return "a restore has replaced a group or made a paused copy, or has begun to"
	case !to.restores && n.catalog.localState().Restored:
		return "a group was restored from the archive on the running cluster"
	case !to.fences && n.split.fencedBy.Load() != nil:
		return "the node is fenced because of another cluster"
	case !to.extended && n.catalog.isExtended():
		return whyExtended(n.catalog.localState())
	case !to.catalog && n.identity.needsCatalog.Load():
		return "a group was created at run time or dropped, or the node has stopped because of another cluster"
	case !to.timelines && n.ID() != n.ID().Name():
		return "the node has rejoined"
	case !to.timelines && n.identity.timeline.current() != 0:
		return "the cluster was recovered or restored"
	}
	return ""
}

// whyExtended says why a catalog has format 2. The catalog does not record that, but shows the present settings.
func whyExtended(s *catalog.State) string {
	hasZone := func(x catalog.Node) bool { return x.Zone != "" }
	if s.Automatic() || slices.ContainsFunc(s.Nodes, hasZone) {
		return "the cluster has adopted Voters or Zone"
	}
	return "a placed group was recovered, or a node once had Voters or Zone"
}

// downgradeEnds returns the events that would rule out a release.
func (n *Node) downgradeEnds(to release) (events []string) {
	if to.format < n.opts.Format {
		events = append(events,
			fmt.Sprintf(`"ledgerkv format raise", or a request that needs an entry format above %d`, to.format))
	}
	if !to.extended {
		if n.opts.announces() {
			events = append(events, "the upgrade of the last member, because this node has Voters or Zone")
		} else {
			events = append(events, "setting Voters or Zone")
		}
		events = append(events, `"ledgerkv group recover"`)
	}
	if !to.catalog {
		events = append(events, "creating or dropping a group")
	}
	if !to.timelines {
		events = append(events, "a rejoin, a recovery or a restore")
	}
	var left []time.Duration
	for _, r := range n.dataReplicas() {
		if to.format < moveFormat && r.awaitsMoveFormat() {
			left = append(left, downgradePeriod-time.Duration(r.status.upgradedFor.Load()))
		}
	}
	if len(left) > 0 {
		events = append(events, fmt.Sprintf("old messages that hold back a store's log, once all members have run "+
			"this release for seven days (%d h left) or a disk would otherwise fill", max(0, slices.Min(left)/time.Hour)))
	}
	return events
}
