package monitor

import (
	"net/http"
	"slices"
	"sync"

	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/node"
)

// ExcludesLeader reports whether a request for /readyz asks only whether local reads work. etcd has named the parameter.
func ExcludesLeader(r *http.Request) bool {
	return slices.Contains(r.URL.Query()["exclude"], "linearizable_read")
}

// readableChecks are the checks of the node that also count without a leader.
var readableChecks = []func(*Monitor) string{
	loopsStalled, isStopping, isDrained, isFenced, isOpening, notRecognised, isClone, lostDirectory,
}

// Unreadable returns a line for each reason not to send local reads to the node, or nil. It does not block.
func (m *Monitor) Unreadable() []string {
	var lines []string
	for _, check := range readableChecks {
		if text := check(m); text != "" {
			lines = append(lines, text)
		}
	}
	established := sync.OnceValue(m.established)
	cluster := sync.OnceValue(m.cluster)
	for _, r := range m.replicas.all() {
		g := r.group.Load()
		if g.opening() { // isOpening has reported it, unless it is only just arriving.
			continue
		}
		text := refusesLocalReads(m, g)
		if text == "" || g.dropped() {
			continue
		}
		// A new group, or one that moves here, must not take a working node out of service.
		if isNew(g) && established() && isPlacedOrStarting(g, cluster()) {
			continue
		}
		lines = append(lines, "group "+g.Name+" "+text)
	}
	for i := range lines {
		m.startup.withholdLastResort(&lines[i])
	}
	return lines
}

func refusesLocalReads(m *Monitor, g *Group) string {
	if g.Err != nil {
		return notOpened(m, g)
	}
	if text := hasStopped(m, g); text != "" {
		return text
	}
	if err := kvmachine.Readable(g.Group); err != nil {
		return "serves no local reads: " + nodeProblem(err)
	}
	if isNew(g) {
		return "has yet to receive its entries from a leader"
	}
	return ""
}

// isNew reports whether an open replica has yet to catch up for the first time.
func isNew(g *Group) bool {
	switch {
	case g.Group == nil:
		return false
	case g.Group.Machine() == nil:
		_, member := g.Group.Self()
		return !member
	}
	return kvmachine.IsNew(g.Group)
}

func isPlacedOrStarting(g *Group, c *node.Cluster) bool {
	return slices.ContainsFunc(c.Groups, func(x node.ClusterGroup) bool {
		return x.ID == g.ID && (x.Placement != nil || x.Starting)
	})
}
