package report_test

import (
	"fmt"
	"log"
	"strings"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/report"
)

// A target compares a figure with a constant, or with another result.
func ExampleTarget() {
	ours := report.Subject{System: "ours", Workload: "put"}
	r := &report.Report{Targets: []report.Target{
		{Title: "ratio of entries", Of: ours, Figure: report.EntriesPerOp, Constant: 1},
		{Title: "ratio of disk", Of: ours, Figure: report.NodeDisk, Against: ours, AgainstShape: load.OneNode},
	}}
	r.Add("ours", "put", load.OneNode, report.Point{}, load.Measure{
		Values: map[string]float64{string(report.NodeDisk): 100 << 20},
	})
	r.Add("ours", "put", load.ThreeNodes, report.Point{}, load.Measure{
		Values: map[string]float64{string(report.NodeDisk): 150 << 20, string(report.EntriesPerOp): 1.5},
	})

	var table strings.Builder
	if err := report.Table(&table, r); err != nil {
		log.Fatal(err)
	}
	for line := range strings.Lines(table.String()) {
		if strings.HasPrefix(line, "ratio of") && strings.Contains(line, "three-nodes") {
			fmt.Println(strings.TrimSpace(line))
		}
	}
	// Output:
	// ratio of entries  ours    three-nodes  1.50    1.00     1.50×  1.50× to 1.50×
	// ratio of disk     ours    three-nodes  157 MB  105 MB   1.50×  1.50× to 1.50×
}
