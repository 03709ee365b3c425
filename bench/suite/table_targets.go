package suite

import (
	"slices"

	"github.com/ledgerkv/ledgerkv/bench/report"
)

// tablePeers are the unreplicated databases of bench/embedded that have transactions.
var tablePeers = []string{"bbolt", "badger", "sqlite"}

// tableTargets are the ratios that tables, an idle worker and many stores should reach. The titles of the more
// ambitious ones begin with "aim". The baseline is release 0.5.
func tableTargets() []report.Target {
	var all []report.Target
	// add compares two systems at a point. It adds a target for the bound, and one for the aim, unless they are 0.
	add := func(what, workload string, p report.Point, f report.Figure, system, other string, bound, aim float64) {
		t := report.Target{Figure: f,
			Of:      report.Subject{System: system, Workload: workload, Point: p},
			Against: report.Subject{System: other, Workload: workload, Point: p}}
		if other == "" {
			t.BestOf = tablePeers
			other = "the best peer"
		}
		for i, ratio := range []float64{bound, aim} {
			t.Title = []string{"", "aim: "}[i] + what + ", " + system + " against " + other
			if f == report.Rate {
				t.AtLeast = ratio
			} else {
				t.AtMost = ratio
			}
			if ratio > 0 {
				all = append(all, t)
			}
		}
	}
	add("CPU of inserts", "indexed", insertStep, report.CPUPerOp, onDisk, "bbolt", 1.5, 0)
	add("CPU of queries", "indexed", queryStep, report.CPUPerOp, onDisk, "bbolt", 1.5, 1)
	add("CPU of queries if GOMEMLIMIT is 256 MiB", "indexed", queryStep, report.CPUPerOp, onDisk, barePebble, 2, 1.3)
	add("inserts", "indexed", insertStep, report.Rate, onDisk, "bbolt", 1, 2)
	add("inserts", "indexed", insertStep, report.Rate, inMemory, "", 1, 2)
	for _, system := range []string{inMemory, onDisk} {
		add("CPU of a load", "indexed", loadStep, report.CPUPerOp, system, baselineOf(system), 1, 0)
	}
	old := baselineOf(inMemory)
	add("memory of the rows", "indexed", loadStep, report.Resident, inMemory, old, 0.75, 0.5)
	add("time to reopen", "indexed", reopenStep, report.Duration, inMemory, old, 1, 0)
	add("writes of an idle worker", "idle-worker", oneWorker, report.DeviceWritePerDay, inMemory, old, 1, 0)
	add("CPU to create stores", "many-stores", createStep, report.CPUPerOp, inMemory, old, 1, 0)
	add("CPU of many stores", "many-stores", updateStep, report.CPUPerOp, inMemory, old, 1, 0)
	return all
}

// tableCells returns the cells of a run with -tables. The workloads that take minutes without a load run only on the
// default engine, which their targets compare.
func tableCells(cells []*cell) []*cell {
	return slices.DeleteFunc(cells, func(c *cell) bool {
		return c.Workload != "indexed" && c.System != inMemory && c.System != baselineOf(inMemory)
	})
}
