package suite

import (
	"context"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/report"
)

// workload is something that can be measured.
type workload struct {
	report.Workload
	// kinds are the operations that a system needs for it.
	kinds []load.Kind
	// shapes are those in which it is measured, the first one also in a quick run.
	shapes []load.Shape
	// points are where it is measured. quick replaces them in a quick run, and moreShapes in shapes
	// other than the first. All points of a cell with the same number of groups are measured on one
	// cluster.
	points, quick, moreShapes []report.Point
	// keys is the number of keys that the load uses or, for logs, of entries. If preload is set,
	// they are written before the load begins.
	keys    uint64
	preload bool
	// preloadKind is the operation that writes a key beforehand, by default load.Put.
	preloadKind load.Kind
	// streams is how many streams the messages alternate between.
	streams int
	// valueBytes is the size of values and entries.
	valueBytes int
	// setup is the cluster's configuration, except for its shape.
	setup load.Setup
	// mix is the callers' operations, unless measure is set.
	mix       mix
	popular   popularity
	inserts   bool
	scanLimit int
	pageKeys  int
	// watch selects the keys that the point's watchers watch. If toldAll is set, an operation lasts
	// until all watchers have received it.
	watch   watched
	toldAll bool
	// measure, if set, replaces the standard way to measure a point.
	measure func(ctx context.Context, c *cell, p report.Point) (load.Measure, error)
	// steps, if set, measures and reports all points in order, on one cluster.
	steps measureSteps
	// operable is true if the workload needs an Operator.
	operable bool
	// fresh is true if each point needs a new cluster.
	fresh bool
	// long is true if the workload is measured only when it is named, or in a full run.
	long bool
	// allRounds is true if the first round measures for all, because the preparation takes long.
	allRounds bool
}

// measureSteps is the type of workload.steps.
type measureSteps = func(ctx context.Context, c *cell, cluster load.Cluster) error

var (
	embedded  = []load.Shape{load.ThreeNodes}
	ownShapes = []load.Shape{
		load.ThreeNodes, load.ThreeNodesRemote, load.ThreeNodesRemoteTLS, load.ThreeProcesses,
		load.ThreeProcessesRemote, load.OneNode, load.OneNodeRemote,
	}
	reading   = []load.Shape{load.ThreeNodes, load.ThreeNodesRemote, load.ThreeProcessesRemote, load.OneNode}
	logShapes = []load.Shape{load.ThreeNodes, load.ThreeNodesRemote, load.ThreeProcessesRemote, load.OneNode}
)

// workers returns closed-loop points, one for each number of callers.
func workers(counts ...int) []report.Point {
	var out []report.Point
	for _, n := range counts {
		out = append(out, report.Point{Workers: n})
	}
	return out
}

// rates returns open-loop points, one for each rate, with up to 2,048 operations in flight.
func rates(perSecond ...float64) []report.Point {
	const most = 2048
	var out []report.Point
	for _, r := range perSecond {
		out = append(out, report.Point{Workers: most, Rate: r})
	}
	return out
}

func groupsOf(workers int, counts ...int) []report.Point {
	var out []report.Point
	for _, n := range counts {
		out = append(out, report.Point{Workers: workers, Groups: n})
	}
	return out
}

func sizes(counts ...uint64) []report.Point {
	var out []report.Point
	for _, n := range counts {
		out = append(out, report.Point{Size: n})
	}
	return out
}

func labels(names ...string) []report.Point {
	var out []report.Point
	for _, n := range names {
		out = append(out, report.Point{Label: n})
	}
	return out
}

const (
	smallValue = 128
	largeValue = 1 << 10
	ycsbValue  = 1000
	manyKeys   = 100_000
)

// describe returns a workload's description for readers.
func describe(name, title, about string, axis report.Axis, shows report.Figure) report.Workload {
	return report.Workload{Name: name, Title: title, About: about, Axis: axis, Shows: shows}
}

// workloads returns all workloads, in the order of reports.
func workloads() []workload {
	all := writes()
	all = append(all, rangedPuts())
	all = append(all, routedPuts()...)
	all = append(all, transfers()...)
	all = append(all, reads()...)
	all = append(all, tables()...)
	all = append(all, tableBulk(), indexedTable(), firstUseOfTable(), bankWorkload())
	all = append(all, tableLoads()...)
	all = append(all, tableReads()...)
	all = append(all, logs()...)
	all = append(all, streams()...)
	all = append(all, queues()...)
	all = append(all, partitioned()...)
	all = append(all, coordination()...)
	all = append(all, mirrorLoad())
	all = append(all, stores()...)
	all = append(all, beyondCache()...)
	all = append(all, deletions()...)
	all = append(all, choresWorkload(), surveyWorkload())
	all = append(all, backups()...)
	all = append(all, episodes()...)
	all = append(all, standbys()...)
	all = append(all, footprints()...)
	all = append(all, placedStores()...)
	return append(all, ycsb()...)
}

func writes() []workload {
	return []workload{
		{Workload: describe("put", "Durable put, 128 bytes",
			"Puts of 16-byte keys, chosen evenly among 100,000, and 128-byte values; callers in a closed loop.",
			report.ByWorkers, report.Rate),
			kinds: []load.Kind{load.Put}, shapes: ownShapes, points: workers(1, 16, 64, 256, 1024),
			quick: workers(1, 16, 64, 256, 1024), moreShapes: workers(1, 64, 256),
			keys: manyKeys, valueBytes: smallValue, mix: mix{{load.Put, 100}}},
		{Workload: describe("put-1k", "Durable put, 1 KiB", "As before, with values of 1 KiB.",
			report.ByWorkers, report.Rate),
			kinds: []load.Kind{load.Put}, shapes: embedded, points: workers(1, 16, 64, 256, 1024), quick: workers(256),
			keys: manyKeys, valueBytes: largeValue, mix: mix{{load.Put, 100}}},
		{Workload: describe("put-rate", "Durable put at a given rate",
			"Puts of 128-byte values in an open loop: this many begin each second, "+
				"and the latency counts from when each was meant to begin.",
			report.ByRate, report.P99),
			kinds: []load.Kind{load.Put}, shapes: []load.Shape{load.ThreeNodes, load.ThreeNodesRemote},
			points: rates(1000, 5000, 20_000, 50_000), quick: rates(1000, 10_000),
			keys: manyKeys, valueBytes: smallValue, mix: mix{{load.Put, 100}}},
		{Workload: describe("txn-10", "Transaction of 10 puts",
			"Transactions that put ten keys with 128-byte values in one atomic step. An operation is a transaction.",
			report.ByWorkers, report.Rate),
			kinds: []load.Kind{load.Txn}, shapes: embedded, points: workers(1, 64, 256), quick: workers(64),
			keys: manyKeys, valueBytes: smallValue, mix: mix{{load.Txn, 100}}},
		{Workload: describe("groups", "Durable put, spread over groups",
			"256 callers put 128-byte values under 100,000 keys, which this many groups share, "+
				"each a log and a store of its own.",
			report.ByGroups, report.Rate),
			kinds: []load.Kind{load.Put}, shapes: embedded, points: groupsOf(256, 1, 16, 64, 1024),
			quick: groupsOf(256, 1, 16),
			keys:  manyKeys, valueBytes: smallValue, mix: mix{{load.Put, 100}}},
	}
}

func reads() []workload {
	read := func(name, title, about string, kind load.Kind) workload {
		return workload{Workload: describe(name, title, about+" 100,000 keys with 128-byte values are preloaded.",
			report.ByWorkers, report.Rate),
			kinds: []load.Kind{load.Put, kind}, shapes: reading, points: workers(1, 16, 64, 256),
			quick: workers(256), moreShapes: workers(1, 256),
			keys: manyKeys, preload: true, valueBytes: smallValue, mix: mix{{kind, 100}}}
	}
	lease := read("get-lease", "Get by lease",
		"Reads that are linearizable as long as clocks run at about the same speed.", load.GetLease)
	lease.setup.Lease = true
	lease.shapes = embedded
	local := read("get-local", "Local get", "Reads of the replica's local state, which may be stale.", load.GetLocal)
	local.shapes = embedded
	mixed := read("mix-90-10", "90 % get, 10 % put", "Linearizable reads and durable puts.", load.Get)
	mixed.mix, mixed.shapes = mix{{load.Get, 90}, {load.Put, 10}}, []load.Shape{load.ThreeNodes, load.ThreeNodesRemote}
	ranges := read("range-100", "Range of 100", "Linearizable reads of 100 keys and values in order.", load.Range)
	ranges.shapes, ranges.points, ranges.quick =
		[]load.Shape{load.ThreeNodes, load.ThreeNodesRemote}, workers(1, 64), workers(64)
	page := read("page-500", "Page of 500",
		"Linearizable reads of 500 keys and values, from any key on. etcd's API counts all keys after it, too.",
		load.Range)
	page.shapes, page.points, page.quick, page.pageKeys =
		[]load.Shape{load.ThreeProcessesRemote}, workers(1, 16), nil, 500
	objects := page
	objects.Workload = describe("get-1k", "Linearizable get, 1 KiB",
		"Reads among 100,000 keys with values of 1 KiB, for the memory that they take.",
		report.ByWorkers, report.Rate)
	objects.kinds, objects.mix, objects.points, objects.valueBytes =
		[]load.Kind{load.Put, load.Get}, mix{{load.Get, 100}}, workers(64), largeValue
	return []workload{
		read("get", "Linearizable get", "Reads that see every write that completed before they began.", load.Get),
		lease, local, mixed, ranges, page, objects,
	}
}

func logs() []workload {
	logged := func(name, title, about string, shows report.Figure, kind load.Kind) workload {
		return workload{Workload: describe(name, title, about, report.ByWorkers, shows),
			kinds: []load.Kind{load.Append, kind}, shapes: logShapes,
			valueBytes: largeValue, setup: load.Setup{Log: true}, mix: mix{{kind, 100}}}
	}
	appends := logged("append", "Log append, 1 KiB", "Durable appends of 1 KiB to a log.", report.Rate, load.Append)
	appends.points, appends.quick, appends.moreShapes = workers(1, 16, 64, 256, 1024), workers(1, 256), workers(1, 256)
	leader := logged("append-leader", "Log append, 1 KiB, flushed by the leader",
		"As before, acknowledged when the leader alone has flushed it. The followers still flush it.",
		report.Rate, load.AppendLeader)
	leader.points, leader.quick, leader.moreShapes = workers(1, 64, 256), workers(1), workers(1, 64)
	sequential := logged("log-sequential", "Log read, in order",
		"Each caller reads a log of 1 KiB entries from the page cache, in order, about 1 MiB at a time.",
		report.ByteRate, load.LogRead)
	sequential.keys, sequential.preload, sequential.points, sequential.quick =
		200_000, true, workers(1, 2, 4), workers(1)
	random := logged("log-random", "Log read, at random",
		"Reads of single entries of 1 KiB by number.", report.Rate, load.LogGet)
	random.keys, random.preload, random.points, random.quick = 200_000, true, workers(1, 16, 64), workers(16)
	tail := logged("log-tail", "Append until read at the tail",
		"From the append of 1 KiB until a reader at the end of the log, "+
			"on a follower where it is embedded, has the entry.",
		report.P50, load.Tail)
	tail.points, tail.quick = workers(1, 16, 64), workers(1)
	for _, w := range []*workload{&sequential, &random, &tail} {
		w.moreShapes = w.quick
	}
	return []workload{appends, leader, sequential, random, tail}
}

func stores() []workload {
	large := func(name, title string, keys uint64) workload {
		return workload{Workload: describe(name, title,
			"Half linearizable reads, half durable puts of 128-byte values, over a store of this size.",
			report.ByWorkers, report.Rate),
			kinds: []load.Kind{load.Put, load.Get}, shapes: embedded, points: workers(1, 64, 256),
			keys: keys, preload: true, valueBytes: smallValue, mix: mix{{load.Get, 50}, {load.Put, 50}}, long: true}
	}
	growth := workload{Workload: describe("growth", "Durable put, by the size of the store",
		"256 callers put 128-byte values on one node that has so many keys.",
		report.BySize, report.Rate),
		kinds: []load.Kind{load.Put}, shapes: []load.Shape{load.OneNode},
		points:  sizes(10_000, 100_000, 1_000_000, 10_000_000),
		preload: true, fresh: true, valueBytes: smallValue, mix: mix{{load.Put, 100}}, long: true}
	for i := range growth.points {
		growth.points[i].Workers = 256
	}
	return []workload{
		growth,
		large("large-1m", "Store of 1 million keys", 1_000_000),
		large("large-10m", "Store of 10 million keys", 10_000_000),
	}
}
