package suite

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/bench/report"
)

// The systems that the headline and its targets name.
const (
	inMemory   = "ledgerkv"
	onDisk     = "ledgerkv-pebble"
	etcd       = "etcd"
	raftMap    = "hashicorp-raft-strict"
	raftBolt   = "hashicorp-raft-bbolt"
	dragonboat = "dragonboat"
	// boatOnDisk does LedgerKV's job: its state is in Pebble, with a version for each put.
	boatOnDisk = "dragonboat-versions"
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
		{Title: "log append of 1 KiB, 256 callers", Workload: "append", Point: busy, Figure: report.Rate,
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
		{Title: "dragonboat on Pebble", System: boatOnDisk, Color: "#8b949e"},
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

// isSteady reports whether a workload writes enough for that.
func isSteady(workload string) bool {
	return slices.Contains([]string{"put", "txn-10", "put-rate", "put-3m", "put-ranged"}, workload) ||
		isRoutedPut(workload)
}

func isCharted(workload string) bool {
	return slices.ContainsFunc(headline.Rows, func(row report.HeadlineRow) bool {
		return row.Charted && row.Workload == workload
	})
}

// headlineCells reduces cells to the points of the headline.
func (s *Settings) headlineCells(cells []*cell) []*cell {
	return slices.DeleteFunc(cells, func(c *cell) bool {
		c.Points = slices.DeleteFunc(slices.Clone(c.Points), func(p report.Point) bool {
			return !slices.ContainsFunc(headline.Rows, func(row report.HeadlineRow) bool {
				return row.Workload == c.Workload && row.Point == p
			})
		})
		c.BulkFill = true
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

// withHeadlineTargets compares each row of the headline with the baseline's, unless a target already does.
func withHeadlineTargets(targets []report.Target) []report.Target {
	for _, e := range engines {
		for _, row := range headline.Rows {
			t := report.Target{Title: e.name + " " + row.Workload + " against the baseline", Figure: row.Figure,
				Of:      report.Subject{System: e.system, Workload: row.Workload, Point: row.Point},
				Against: report.Subject{System: baselineOf(e.system), Workload: row.Workload, Point: row.Point}}
			compared := slices.ContainsFunc(targets, func(o report.Target) bool { return o.Against == t.Against })
			if !compared && inHeadline(row.Workload, e.system) {
				targets = append(targets, t)
			}
		}
	}
	return targets
}

// engineTargets compare the engines with the peers, and with themselves at other sizes.
func (s *Settings) engineTargets() (targets []report.Target) {
	var workload string
	var point report.Point
	var figure report.Figure
	at := func(w string, p report.Point, f report.Figure) { workload, point, figure = w, p, f }
	// add compares a system with the best of others.
	add := func(title, system string, others ...string) *report.Target {
		targets = append(targets, report.Target{Title: title, Figure: figure, BestOf: others,
			Of:      report.Subject{System: system, Workload: workload, Point: point},
			Against: report.Subject{System: system, Workload: workload, Point: point}})
		return &targets[len(targets)-1]
	}
	size := func(n uint64) report.Point { return report.Point{Size: scaled(n, s.Scale)} }
	libraries := []string{raftMap, raftBolt, dragonboat, boatOnDisk}
	for _, row := range headline.Rows {
		if slices.Contains([]string{"put", "txn-10", "get", "put-rate"}, row.Workload) {
			at(row.Workload, row.Point, row.Figure)
			add("Pebble "+row.Workload+" against dragonboat on Pebble", onDisk, boatOnDisk)
		}
	}
	for _, w := range []string{"get", "mix-90-10"} {
		at(w, busy, report.Rate)
		add("Pebble "+w+" against the best library", onDisk, libraries...)
		add("Pebble "+w+" against the B-tree", onDisk, inMemory)
	}
	at("put", busy, report.Rate)
	add("Pebble put against the best library", onDisk, libraries...)
	add("Pebble put against etcd", onDisk, etcd)
	add("Pebble put against dragonboat's map", onDisk, dragonboat)
	add("B-tree put against the best library", inMemory, libraries...)
	at("append", busy, report.Rate)
	add("log append against the best library", onDisk, raftMap, dragonboat)
	at("txn-10", busy, report.Rate)
	add("Pebble txn-10 against the B-tree", onDisk, inMemory)
	at("large-10m", busy, report.Rate)
	add("Pebble with 10,000,000 keys against the baseline", onDisk, baselineOf(onDisk))
	add("Pebble with 10,000,000 keys against etcd", onDisk, etcd)
	at("put-rate", fixedRate, report.P99)
	add("Pebble p99 against dragonboat's map", onDisk, dragonboat)
	at("idle", oneGroup, report.CPUShare)
	add("Pebble idle CPU against etcd", onDisk, etcd)
	at("idle-leases", size(idleLeases), report.CPUShare)
	add("Pebble idle CPU with leases against etcd", onDisk, etcd)
	at("restart", size(1_000_000), report.Duration)
	add("B-tree restart time against the baseline", inMemory, baselineOf(inMemory))
	add("B-tree restart time against dragonboat's map", inMemory, dragonboat)
	for _, e := range engines {
		at("put-rate", fixedRate, report.P99)
		add(e.name+" p99 against the best library", e.system, libraries...)
		at("groups", sixteen, report.Rate)
		one := report.Subject{System: e.system, Workload: "groups", Point: groupsOf(sixteen.Workers, 1)[0]}
		if s.Headline {
			one.Workload, one.Point = "put", busy // Its only row with one group has the same load.
		}
		add(e.name+" 16 groups against one", e.system).Against = one
		for _, g := range []struct {
			what   string
			figure report.Figure
		}{
			{"range of all keys", report.ScanTime}, {"count", report.CountTime},
			{"range of 100", report.PageTime}, {"limit-1 range after a delete", report.Duration},
			{"slowest limit-1 range after a delete", "max_ms"}, // The first one may fill a cache.
		} {
			at("scan", size(1_000_000), g.figure)
			add(e.name+" "+g.what+" with ten times the keys", e.system).Against.Point = size(100_000)
		}
	}
	return targets
}
