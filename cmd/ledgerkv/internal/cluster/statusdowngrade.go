package cluster

import (
	"cmp"
	"slices"
	"strings"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// downgradeLines says how far back the cluster can go, which the most restricted node decides. It is silent unless
// some event would end that, which is never so in a new cluster.
func downgradeLines(nodes []NodeJSON) []string {
	var reports []*model.Downgrade
	var unknown []string
	for _, n := range nodes {
		if n.Downgrade == nil {
			unknown = append(unknown, output.OrDash(cmp.Or(n.ID, n.Client)))
		} else {
			reports = append(reports, n.Downgrade)
		}
	}
	nothingToEnd := func(d *model.Downgrade) bool { return len(d.EndedBy) == 0 }
	if len(reports) == 0 || slices.ContainsFunc(reports, nothingToEnd) {
		return nil
	}
	limit := slices.MaxFunc(reports, func(a, b *model.Downgrade) int {
		return cmp.Or(cmp.Compare(len(a.To), len(b.To)), cmp.Compare(a.To, b.To)) // 0.10 follows 0.9
	})
	lines := []string{"downgrade: possible to release " + limit.To}
	if limit.Reason != "" {
		lines[0] += ", and no further, because " + limit.Reason
	}
	for _, d := range reports {
		for _, event := range d.EndedBy {
			if line := "  ended by " + event; d.To == limit.To && !slices.Contains(lines, line) {
				lines = append(lines, line)
			}
		}
	}
	if len(unknown) > 0 {
		lines = append(lines, "  not reported by "+strings.Join(unknown, ", "))
	}
	return lines
}
