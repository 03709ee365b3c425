package suite

import (
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/report"
)

var (
	fewCallers  = report.Point{Workers: 16}
	busyWatched = report.Point{Workers: 256, Watchers: 1}
)

// rangedPuts is put beside the reads that an engine's write buffer must serve.
func rangedPuts() workload {
	return workload{Workload: describe("put-ranged", "Durable put beside ranges and a watch",
		"256 callers put 128-byte values under 100,000 preloaded keys, and read a range of 100 for every 100 puts. "+
			"One watches all keys, if the system has watches.", report.ByWatchers, report.Rate),
		kinds: []load.Kind{load.Put, load.Range}, shapes: embedded, points: []report.Point{busyWatched},
		keys: manyKeys, preload: true, valueBytes: smallValue, mix: mix{{load.Put, 100}, {load.Range, 1}},
		watch: loadKeys}
}

// putRoute is a way to put a value. suffix is its part of a workload's name.
type putRoute struct {
	suffix, title string
	kind          load.Kind
	shape         load.Shape
}

// putSize is a size of values, with a number of keys that keeps the store small.
type putSize struct {
	suffix string
	bytes  int
	keys   uint64
}

// The first route and the first size are those of the workload put.
var (
	putRoutes = []putRoute{
		{"", "through the store", load.Put, load.ThreeNodes},
		{"-indexed", "through a table with an index", load.IndexedPut, load.ThreeNodes},
		{"-handle", "through Host.DB", load.HandlePut, load.ThreeNodes},
		{"-client", "through the client", load.Put, load.ThreeNodesRemote},
	}
	putSizes = []putSize{{"", smallValue, manyKeys}, {"-16b", 16, manyKeys}, {"-64k", 64 << 10, 2000}}
)

func (r putRoute) workload(size putSize) string { return "put" + r.suffix + size.suffix }

// routedPuts returns a workload for each route and size, except put itself.
func routedPuts() (all []workload) {
	for _, size := range putSizes {
		for _, r := range putRoutes {
			all = append(all, workload{
				Workload: describe(r.workload(size), fmt.Sprintf("Durable put %s, %d bytes", r.title, size.bytes),
					fmt.Sprintf("As `put`, among %d keys.", size.keys), report.ByWorkers, report.Rate),
				kinds: []load.Kind{r.kind}, shapes: []load.Shape{r.shape}, points: workers(256),
				preload: r.kind == load.IndexedPut, preloadKind: r.kind, // A table's first use takes long.
				keys: size.keys, valueBytes: size.bytes, mix: mix{{r.kind, 100}}, long: true})
		}
	}
	return all[1:]
}

// isRoutedPut reports whether a workload is one of routedPuts.
func isRoutedPut(name string) bool {
	return slices.ContainsFunc(routedPuts(), func(w workload) bool { return w.Name == name })
}

// writeTargets compare the writes of Pebble with dragonboat's, and their rate and memory with the baseline's.
func writeTargets() (targets []report.Target) {
	// add compares a workload with the baseline, and with a workload of dragonboat unless that is empty.
	add := func(workload string, p report.Point, ofPeer string) {
		of := report.Subject{System: onDisk, Workload: workload, Point: p}
		old := report.Subject{System: baselineOf(onDisk), Workload: workload, Point: p}
		title := fmt.Sprintf("%s, %d callers, against ", workload, p.Workers)
		if ofPeer != "" {
			targets = append(targets, report.Target{Title: title + "dragonboat on Pebble", Figure: report.Rate, Of: of,
				Against: report.Subject{System: boatOnDisk, Workload: ofPeer, Point: p}, AgainstShape: load.ThreeNodes})
		}
		targets = append(targets,
			report.Target{Title: title + "the baseline", Figure: report.Rate, Of: of, Against: old},
			report.Target{Title: "peak memory of " + title + "the baseline", Figure: report.Peak, Of: of, Against: old})
	}
	add("txn-10", busy, "txn-10")
	add("put-3m", busy, "put-3m")
	add("put-ranged", busyWatched, "put-ranged")
	add("put", fewCallers, "")
	for _, size := range putSizes {
		for _, r := range putRoutes {
			add(r.workload(size), busy, putRoutes[0].workload(size))
		}
	}
	return targets
}
