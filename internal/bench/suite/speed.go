package suite

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/report"
)

const (
	// zoneDelay is a typical round trip between availability zones.
	zoneDelay  = 2 * time.Millisecond
	barePebble = "pebble"
	// ourEngine and bareEngine are the storage engines of bench/embedded.
	ourEngine, bareEngine = "ledgerkv-engine", "pebble-engine"
)

var (
	oneCaller  = report.Point{Workers: 1}
	contending = report.Point{Workers: 64}
)

// beyondCache are the workloads of large values and of a large store.
func beyondCache() []workload {
	store := func(name, title string, shape load.Shape) workload {
		return workload{Workload: describe(name, title,
			"Half linearizable reads, half durable puts of 128-byte values. The store is filled once, "+
				"in key order, and all rounds follow in a row.", report.ByWorkers, report.Rate),
			kinds: []load.Kind{load.Put, load.Get, load.Txn}, shapes: []load.Shape{shape}, points: workers(256),
			keys: 10_000_000, valueBytes: smallValue, mix: mix{{load.Get, 50}, {load.Put, 50}},
			long: true, allRounds: true, measure: measureStore}
	}
	return []workload{
		{Workload: describe("put-4k", "Durable put, 4 KiB", "Puts of 4 KiB values under 100,000 keys.",
			report.ByWorkers, report.Rate),
			kinds: []load.Kind{load.Put}, shapes: embedded, points: workers(256),
			keys: manyKeys, valueBytes: 4 << 10, mix: mix{{load.Put, 100}}, long: true},
		store("store-10m", "10 million keys, filled in order", load.ThreeNodes),
		store("store-10m-alone", "10 million keys, filled in order, on one node", load.OneNode),
		{Workload: describe("put-3m", "Durable put among 3 million keys",
			"Puts of 128-byte values, chosen evenly among 3,000,000 preloaded keys.", report.ByWorkers, report.Rate),
			kinds: []load.Kind{load.Put}, shapes: embedded, points: workers(256),
			keys: 3_000_000, preload: true, valueBytes: smallValue, mix: mix{{load.Put, 100}}, long: true},
		{Workload: describe("engine-3m", "A storage engine's puts among 3 million keys",
			"An engine without a log applies transactions of ten puts with 128-byte values, chosen evenly among "+
				"3,000,000 preloaded keys. An operation is a transaction.", report.ByWorkers, report.Rate),
			kinds: []load.Kind{load.Apply, load.Txn}, shapes: []load.Shape{load.OneNode}, points: workers(1),
			keys: 3_000_000, preload: true, valueBytes: smallValue, mix: mix{{load.Txn, 100}}, long: true},
	}
}

// measureStore fills a store, and measures the load and the size of a node's files in every round.
func measureStore(ctx context.Context, c *cell, p report.Point) (m load.Measure, err error) {
	cluster, err := c.start(ctx, 1)
	if err != nil {
		return m, err
	}
	defer func() { err = errors.Join(err, c.stop(cluster)) }()
	t := c.traffic(1)
	if err := c.tell(message{Point: p, Doing: fmt.Sprintf("filling, %d", t.keys)}); err != nil {
		return m, err
	}
	f := filler{cluster: cluster, keys: t.keys, batch: fillBatch, valueBytes: t.valueBytes, seed: c.Seed,
		sorted: load.SortedKeys(t.keys)}
	if err := f.fill(ctx); err != nil {
		return m, fmt.Errorf("filling: %w", err)
	}
	for c.Round = 0; ; c.Round++ {
		t.seed++ // The keys of the last round are cached.
		m, err = c.profiled(ctx, p, cluster, load.Phase{
			Workers: p.Workers, WarmUp: c.WarmUp, Window: c.Window, Source: t.source, Device: c.Dir,
		})
		m.Values = map[string]float64{}
		err = errors.Join(err, c.addFileSizes(m.Values, report.NodeDisk))
		if c.Shape == load.ThreeNodes {
			m.Values[string(report.NodeDisk)] /= 3
		}
		if err != nil || c.Round+1 >= c.Rounds {
			return m, err
		}
		if err := c.found(p, m); err != nil {
			return m, err
		}
	}
}

// includeSweeping makes a cell that writes much to Pebble include flushes, compactions and the removal of old
// versions. It fills the default history beforehand. If hurried is set, it shortens the history instead.
func (c *cell) includeSweeping(hurried bool) {
	ours := c.System == onDisk || c.System == baselineOf(onDisk)
	heavy := isSteady(c.Workload) || c.Workload == "put-4k" || c.Workload == "mix-90-10"
	switch {
	case heavy && !hurried:
		c.FillHistory = ours // The peers start empty, which favors them.
	case !ours:
	case heavy, c.Workload == "groups": // Filling the history of every group would take too long.
		c.History = cmp.Or(c.History, c.Window)
		c.WarmUp = max(c.WarmUp, c.Window)
		c.Window *= 2
	case c.Workload == "store-10m": // Filling it has exceeded the history's size limit.
		c.Window *= 4
	}
}

// speedTargets are the ratios of Pebble with delay, under contention and beyond the cache.
func speedTargets() []report.Target {
	old := baselineOf(onDisk)
	on := func(system, workload string, p report.Point) report.Subject {
		return report.Subject{System: system, Workload: workload, Point: p}
	}
	rate := func(title, workload string, p report.Point, other string) report.Target {
		return report.Target{Title: title, Figure: report.Rate,
			Of: on(onDisk, workload, p), Against: on(other, workload, p)}
	}
	store := on(onDisk, "store-10m", busy)
	return []report.Target{
		rate("transfers at 2 ms against the baseline", "transfer-2ms", oneCaller, old),
		{Title: "a transfer's latency against two round trips", Figure: report.P50,
			Of: on(onDisk, "transfer-2ms", oneCaller), Constant: 2 * zoneDelay.Seconds()},
		rate("contended transfers against etcd's STM", "transfer-hot-2ms", contending, etcd),
		{Title: "log entries per contended transfer", Figure: report.EntriesPerOp,
			Of: on(onDisk, "transfer-hot-2ms", contending), Constant: 1},
		rate("10,000,000 keys against the baseline", "store-10m", busy, old),
		rate("10,000,000 keys against etcd", "store-10m", busy, etcd),
		{Title: "disk for 10,000,000 keys against the baseline", Figure: report.NodeDisk,
			Of: store, Against: on(old, "store-10m", busy)},
		{Title: "disk for 10,000,000 keys against bare Pebble", Figure: report.NodeDisk,
			Of: store, Against: on(barePebble, "store-10m-alone", busy), AgainstShape: load.OneNode},
		{Title: "CPU of the engine's puts among 3,000,000 keys against bare Pebble", Figure: report.CPUPerOp,
			Of: on(ourEngine, "engine-3m", oneCaller), Against: on(bareEngine, "engine-3m", oneCaller)},
		rate("put of 4 KiB against the baseline", "put-4k", busy, old),
		rate("Pebble txn-10 against etcd", "txn-10", busy, etcd),
	}
}
