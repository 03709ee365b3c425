package suite

import (
	"slices"

	"github.com/ledgerkv/ledgerkv/bench/report"
)

// tablePeers are the unreplicated databases of bench/embedded that have transactions.
var tablePeers = []string{"bbolt", "badger", "sqlite"}

// tableTargets are the ratios that tables, an idle worker and many stores should reach. The titles of the more
// ambitious ones begin with "aim".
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
	// speed adds the targets of a step's throughput. That can vary widely between rounds, so it adds the same
	// targets for the CPU time.
	speed := func(what string, step report.Point, system, other string, bound, aim float64) {
		add(what, "indexed", step, report.Rate, system, other, bound, aim)
		add("CPU of "+what, "indexed", step, report.CPUPerOp, system, other, inverse(bound), inverse(aim))
	}
	for _, system := range []string{inMemory, onDisk} {
		old := baselineOf(system)
		speed("inserts", insertStep, system, "", 1, 2)
		add("CPU of a load", "indexed", loadStep, report.CPUPerOp, system, old, 0.5, 0)
		add("CPU of a load", "indexed", loadStep, report.CPUPerOp, system, "bbolt", 0, 1)
		speed("queries", queryStep, system, "sqlite", 0, 1)
		for _, step := range []report.Point{loadStep, reopenStep, queryStep, insertStep} {
			add("allocations to "+step.Label, "indexed", step, report.AllocPerOp, system, old, 1, 0)
		}
	}
	speed("inserts", insertStep, onDisk, baselineOf(onDisk), 1.8, 0)
	speed("inserts", insertStep, onDisk, barePebble, 0, 0.5)
	speed("queries", queryStep, inMemory, "bbolt", 1, 0)
	speed("queries", queryStep, onDisk, barePebble, 1/1.3, 0)

	const third = 1.0 / 3
	old := baselineOf(inMemory)
	add("time to reopen", "indexed", reopenStep, report.Duration, inMemory, old, third, 0.1)
	add("CPU to reopen", "indexed", reopenStep, report.CPUPerOp, inMemory, old, third, 0.1)
	add("writes of an idle worker", "idle-worker", oneWorker, report.DeviceWritePerDay, inMemory, old, 0.25, 0.05)
	add("time to create stores", "many-stores", createStep, report.Duration, inMemory, old, third, 0.1)
	add("CPU to create stores", "many-stores", createStep, report.CPUPerOp, inMemory, old, third, 0.1)
	add("CPU of many stores", "many-stores", updateStep, report.CPUPerOp, inMemory, old, third, 0.1)
	return all
}

// tableCells returns the cells of a run with -tables. The workloads that take minutes without a load run only on the
// default engine, which their targets compare.
func tableCells(cells []*cell) []*cell {
	return slices.DeleteFunc(cells, func(c *cell) bool {
		return c.Workload != "indexed" && c.System != inMemory && c.System != baselineOf(inMemory)
	})
}

// inverse returns 1/ratio, or 0 for 0.
func inverse(ratio float64) float64 {
	if ratio == 0 {
		return 0
	}
	return 1 / ratio
}
