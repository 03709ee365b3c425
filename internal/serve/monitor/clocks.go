package monitor

import (
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/diagnosis"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// clockProblems warns of a clock that is far from its peers', and of logs whose time is in the future.
func (m *Monitor) clockProblems() (found []model.Problem) {
	n := m.node.Load()
	if n == nil {
		return nil
	}
	warn := func(code, group, cause string) {
		found = append(found, diagnosis.Found(code, model.SeverityWarning, string(m.opts.ID), group, cause))
	}
	now, ahead := n.ClusterTime()
	if ahead > 0 {
		warn(diagnosis.ClockSkew, "", fmt.Sprintf("has a clock that is %v ahead of its peers'", ahead.Round(time.Second)))
	} else if ahead < 0 {
		warn(diagnosis.ClockSkew, "", fmt.Sprintf("has a clock that is %v behind its peers'", -ahead.Round(time.Second)))
	}
	// The leader's clock and this one may each be off by what ClusterTime tolerates.
	latest := now.Add(max(5*time.Second, 5*n.ElectionTimeout()))
	for _, r := range m.replicas.all() {
		g := r.group.Load()
		if g.Group == nil || g.Group.Removed() || g.dropped() {
			continue
		}
		if last := time.Unix(0, g.Group.Ledger().Tip().Time); last.After(latest) {
			warn(diagnosis.LogTimeAhead, g.Name, fmt.Sprintf(
				"has a log whose time is in the future: new entries are dated %s until then",
				last.UTC().Format(time.RFC3339)))
		}
	}
	return found
}
