package suite

import (
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/report"
)

// bolt decodes rows with LedgerKV's codec, and boltMsgpack with msgpack.Unmarshal.
const (
	bolt        = "bbolt"
	boltMsgpack = "bbolt-msgpack"
)

// tablePeers are the unreplicated databases of bench/embedded that have transactions.
var tablePeers = []string{bolt, "badger", "sqlite"}

// tableTargets are the ratios of tables, an idle worker and many stores.
func tableTargets() []report.Target {
	var all []report.Target
	// add compares two systems at a point.
	add := func(what, workload string, p report.Point, f report.Figure, system, other string) {
		t := report.Target{Figure: f,
			Of:      report.Subject{System: system, Workload: workload, Point: p},
			Against: report.Subject{System: other, Workload: workload, Point: p}}
		if other == "" {
			t.BestOf = tablePeers
			other = "the best peer"
		}
		t.Title = what + ", " + system + " against " + other
		all = append(all, t)
	}
	add("CPU of inserts", "indexed", insertStep, report.CPUPerOp, onDisk, bolt)
	add("CPU of queries", "indexed", queryStep, report.CPUPerOp, onDisk, bolt)
	add("CPU of queries if GOMEMLIMIT is 256 MiB", "indexed", queryStep, report.CPUPerOp, onDisk, barePebble)
	add("inserts", "indexed", insertStep, report.Rate, onDisk, bolt)
	add("inserts", "indexed", insertStep, report.Rate, inMemory, "")
	for _, system := range []string{inMemory, onDisk} {
		add("CPU of a load", "indexed", loadStep, report.CPUPerOp, system, baselineOf(system))
	}
	old := baselineOf(inMemory)
	add("memory of the rows", "indexed", loadStep, report.Resident, inMemory, old)
	add("time to reopen", "indexed", reopenStep, report.Duration, inMemory, old)
	add("writes of an idle worker", "idle-worker", oneWorker, report.DeviceWritePerDay, inMemory, old)
	add("CPU to create stores", "many-stores", createStep, report.CPUPerOp, inMemory, old)
	add("CPU of many stores", "many-stores", updateStep, report.CPUPerOp, inMemory, old)
	return append(all, readTargets()...)
}

// readTargets are the ratios of a table's reads. Against another system, LedgerKV is ahead above 1.
func readTargets() (all []report.Target) {
	onOneNode := func(system string, step report.Point) report.Subject {
		return report.Subject{System: system, Workload: indexedReads, Point: step}
	}
	versioned := func(system string, step report.Point) report.Subject {
		return report.Subject{System: system, Workload: versionedReads, Point: step}
	}
	cpu := func(what, other, name string, of, against report.Subject) {
		all = append(all, report.Target{
			Title: fmt.Sprintf("CPU of %s, %s against %s", what, other, name), Figure: report.CPUPerOp,
			Of: of, Against: against,
		})
	}
	for _, e := range engines {
		for _, other := range []string{bolt, boltMsgpack, baselineOf(e.system)} {
			for _, step := range readSteps {
				cpu(step.Label, other, e.name, onOneNode(other, step), onOneNode(e.system, step))
			}
		}
		for _, other := range []string{bolt, boltMsgpack} {
			for _, r := range routedSteps() {
				p := r.point()
				cpu(p.Label, other, e.name, onOneNode(other, r.plain), onOneNode(e.system, p))
			}
			for _, step := range rowSteps {
				p := whileWritten(step)
				cpu(p.Label, other, e.name, onOneNode(other, p), onOneNode(e.system, p))
			}
		}
		for _, step := range rangeSteps {
			p := withVersions(step)
			cpu(step.Label+" on "+e.name, "30 old versions", "none", versioned(e.system, p), versioned(e.system, step))
			for _, other := range []string{bolt, boltMsgpack} {
				cpu(p.Label, other, e.name, versioned(other, p), versioned(e.system, p))
			}
		}
		cpu("a query on "+e.name, "in kv.Read", "outside",
			onOneNode(e.system, queryInTx.point()), onOneNode(e.system, queryStep))
		for _, step := range followerSteps {
			for _, level := range readLevels {
				p := atLevel(step, level)
				all = append(all, report.Target{
					Title:  fmt.Sprintf("%s on a follower, %s against %s", p.Label, e.name, bolt),
					Figure: report.Rate, Of: report.Subject{System: e.system, Workload: followerReads, Point: p},
					Against: onOneNode(bolt, step), AgainstShape: load.OneNode,
				})
			}
		}
	}
	uncached := func(step report.Point) report.Subject {
		return report.Subject{System: onDisk, Workload: uncachedReads, Point: step}
	}
	for _, other := range []string{bolt, boltMsgpack} {
		for _, step := range readSteps {
			cpu(step.Label, other, "Pebble with small caches", onOneNode(other, step), uncached(step))
		}
	}
	return append(all, report.Target{
		Title: "memory during lookups, bbolt against Pebble with small caches", Figure: report.Peak,
		Of: onOneNode(bolt, lookupStep), Against: uncached(lookupStep),
	})
}

// tableCells returns the cells of a run with -tables. The workloads that take minutes without a load run only on the
// default engine, which their targets compare.
func tableCells(cells []*cell) []*cell {
	return slices.DeleteFunc(cells, func(c *cell) bool {
		onAll := c.Workload == "indexed" || slices.Contains(readWorkloads, c.Workload)
		return !onAll && c.System != inMemory && c.System != baselineOf(inMemory)
	})
}
