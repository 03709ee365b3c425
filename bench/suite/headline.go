package suite

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/bench/report"
)

// The systems that the headline and its targets name.
const (
	inMemory   = "ledgerkv"
	onDisk     = "ledgerkv-pebble"
	etcd       = "etcd"
	raftMap    = "hashicorp-raft-strict"
	raftBolt   = "hashicorp-raft-bbolt"
	dragonboat = "dragonboat"
)

var (
	busy      = report.Point{Workers: 256}
	fixedRate = rates(20_000)[0]
	sixteen   = report.Point{Workers: 256, Groups: 16}
	oneGroup  = report.Point{Groups: 1}
)

var engines = []struct{ name, system string }{{"Pebble", onDisk}, {"B-tree", inMemory}}

var headline = report.Headline{
	Rows: []report.HeadlineRow{
		{Title: "put of 128 bytes, 256 callers", Workload: "put", Point: busy, Figure: report.Rate, Charted: true},
		{Title: "transaction of 10 puts, 256 callers", Workload: "txn-10", Point: busy, Figure: report.Rate,
			Charted: true},
		{Title: "linearizable get, 256 callers", Workload: "get", Point: busy, Figure: report.Rate, Charted: true},
		{Title: "90 % gets, 10 % puts, 256 callers", Workload: "mix-90-10", Point: busy, Figure: report.Rate,
			Charted: true},
		{Title: "transfer among 10,000 accounts, one caller, 2 ms round trip", Workload: "transfer-2ms",
			Point: oneCaller, Figure: report.Rate},
		{Title: "transfer among 10 accounts, 64 callers, 2 ms round trip", Workload: "transfer-hot-2ms",
			Point: contending, Figure: report.Rate},
		{Title: "p99 at 20,000 puts a second", Workload: "put-rate", Point: fixedRate, Figure: report.P99},
		{Title: "put over 16 groups, 256 callers", Workload: "groups", Point: sixteen, Figure: report.Rate},
		{Title: "idle CPU, of one processor", Workload: "idle", Point: oneGroup, Figure: report.CPUShare},
	},
	Columns: []report.HeadlineColumn{
		{Title: "LedgerKV on Pebble", System: onDisk, Color: "#2f81f7"},
		{Title: "LedgerKV in memory", System: inMemory, Color: "#2da44e"},
		{Title: "etcd", System: etcd, Color: "#8b949e"},
		{Title: "hashicorp/raft, bbolt", System: raftBolt, Color: "#8b949e"},
		{Title: "hashicorp/raft, map", System: raftMap, Color: "#8b949e"},
		{Title: "dragonboat, map", System: dragonboat, Color: "#8b949e"},
		{Title: "baseline on Pebble", System: baselineOf(onDisk)},
		{Title: "baseline in memory", System: baselineOf(inMemory)},
	},
}

// inHeadline reports whether the headline measures a workload on a system. It omits what would take
// long and inform no target.
func inHeadline(workload, system string) bool {
	switch {
	case workload == "idle":
		return system == onDisk || system == baselineOf(onDisk) || system == etcd
	case workload == "put-rate":
		return system != etcd && system != raftBolt // An overloaded system would drain its queue for 10 s.
	}
	return true
}

// steadyWindow is long enough for Pebble to compact, and for dragonboat to take a snapshot.
const steadyWindow = 20 * time.Second

// steadyWorkloads are those that write enough for that.
var steadyWorkloads = []string{"put", "txn-10", "put-rate"}

// headlineCells reduces cells to the points of the headline.
func (s *Settings) headlineCells(cells []*cell) []*cell {
	return slices.DeleteFunc(cells, func(c *cell) bool {
		c.Points = slices.DeleteFunc(slices.Clone(c.Points), func(p report.Point) bool {
			return !slices.ContainsFunc(headline.Rows, func(row report.HeadlineRow) bool {
				return row.Workload == c.Workload && row.Point == p
			})
		})
		c.BulkFill = true
		if s.steady && slices.Contains(steadyWorkloads, c.Workload) {
			c.Window = steadyWindow
		}
		return len(c.Points) == 0 || !inHeadline(c.Workload, c.System)
	})
}

// writeHeadline writes the tables and the chart, and shows the tables.
func writeHeadline(out io.Writer, r *report.Report, name string) error {
	tables := headline.Markdown(r)
	err := errors.Join(os.WriteFile(name+".md", []byte(tables), 0o644),
		os.WriteFile(name+".svg", []byte(headline.SVG(r)), 0o644))
	if err == nil {
		_, err = fmt.Fprintf(out, "\n%s\nheadline: %s.md, %[2]s.svg\n", tables, name)
	}
	return err
}

// withHeadlineTargets adds that no row of the headline is worse than the baseline's, unless a target
// already compares the two. A tie means that the difference is within the spread.
func withHeadlineTargets(targets []report.Target) []report.Target {
	for _, e := range engines {
		for _, row := range headline.Rows {
			t := report.Target{Title: e.name + " " + row.Workload + " against the baseline", Figure: row.Figure,
				Of:      report.Subject{System: e.system, Workload: row.Workload, Point: row.Point},
				Against: report.Subject{System: baselineOf(e.system), Workload: row.Workload, Point: row.Point}}
			if row.Figure == report.Rate {
				t.AtLeast = 1
			} else {
				t.AtMost = 1
			}
			compared := slices.ContainsFunc(targets, func(o report.Target) bool { return o.Against == t.Against })
			if !compared && inHeadline(row.Workload, e.system) {
				targets = append(targets, t)
			}
		}
	}
	return targets
}

// engineTargets are the ratios that the engines should reach, and the aims beyond them. One group's
// rate is that of put, which is the same load.
func engineTargets(scale float64) (targets []report.Target) {
	var workload string
	var point report.Point
	var figure report.Figure
	at := func(w string, p report.Point, f report.Figure) { workload, point, figure = w, p, f }
	// add compares a system with the best of others. The bound is a minimum for rates, and otherwise a
	// maximum.
	add := func(title, system string, bound float64, others ...string) *report.Target {
		t := report.Target{Title: title, Figure: figure, BestOf: others, AtMost: bound,
			Of:      report.Subject{System: system, Workload: workload, Point: point},
			Against: report.Subject{System: system, Workload: workload, Point: point}}
		if figure == report.Rate {
			t.AtLeast, t.AtMost = bound, 0
		}
		targets = append(targets, t)
		return &targets[len(targets)-1]
	}
	size := func(n uint64) report.Point { return report.Point{Size: scaled(n, scale)} }
	libraries := []string{raftMap, raftBolt, dragonboat}
	for _, w := range []string{"get", "mix-90-10"} {
		at(w, busy, report.Rate)
		add("Pebble "+w+" against the best library", onDisk, 1, libraries...)
		add("aim: Pebble "+w+" against the B-tree", onDisk, 0.7, inMemory)
	}
	at("put", busy, report.Rate)
	add("Pebble put against the best library", onDisk, 1, libraries...)
	add("aim: Pebble put against etcd", onDisk, 5, etcd)
	add("aim: Pebble put against dragonboat", onDisk, 1, dragonboat)
	add("aim: B-tree put against the best library", inMemory, 1.8, libraries...)
	at("txn-10", busy, report.Rate)
	add("Pebble txn-10 against etcd", onDisk, 4, etcd)
	add("aim: Pebble txn-10 against the B-tree", onDisk, 0.6, inMemory)
	at("large-10m", busy, report.Rate)
	add("Pebble with 10,000,000 keys against the baseline", onDisk, 1, baselineOf(onDisk))
	add("aim: Pebble with 10,000,000 keys against etcd", onDisk, 2, etcd)
	at("put-rate", fixedRate, report.P99)
	add("Pebble p99 against dragonboat", onDisk, 1.5, dragonboat)
	at("idle", oneGroup, report.CPUShare)
	add("Pebble idle CPU against etcd", onDisk, 1, etcd)
	at("idle-leases", size(idleLeases), report.CPUShare)
	add("Pebble idle CPU with leases against etcd", onDisk, 1, etcd)
	at("restart", size(1_000_000), report.Duration)
	add("B-tree restart time against the baseline", inMemory, 0.5, baselineOf(inMemory))
	add("aim: B-tree restart time against dragonboat", inMemory, 1, dragonboat)
	for _, e := range engines {
		at("put-rate", fixedRate, report.P99)
		add("aim: "+e.name+" p99 against the best library", e.system, 1, libraries...)
		at("groups", sixteen, report.Rate)
		one := report.Subject{System: e.system, Workload: "put", Point: busy}
		add(e.name+" 16 groups against one", e.system, 0.55).Against = one
		add("aim: "+e.name+" 16 groups against one", e.system, 0.8).Against = one
		// Linear growth is 10 and none is 1. The bounds leave room for caches that the store outgrows.
		for _, g := range []struct {
			what   string
			figure report.Figure
			most   float64
		}{
			{"range of all keys", report.ScanTime, 15}, {"count", report.CountTime, 15},
			{"range of 100", report.PageTime, 3}, {"limit-1 range after a delete", report.Duration, 3},
			{"slowest limit-1 range after a delete", "max_ms", 3}, // The first one may fill a cache.
		} {
			at("scan", size(1_000_000), g.figure)
			add(e.name+" "+g.what+" with ten times the keys", e.system, g.most).Against.Point = size(100_000)
		}
	}
	return targets
}
