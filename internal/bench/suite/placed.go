package suite

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/report"
	"github.com/ledgerkv/ledgerkv/internal/bench/workloads/placed"
)

const (
	routeCallers = 64
	workerStores = 100
)

var routes = []placed.Route{placed.Store, placed.LocalDB, placed.Client, placed.RemoteDB}

func byRoute(step report.Point, route placed.Route) report.Point {
	return report.Point{Label: step.Label + "-" + string(route)}
}

// placedStores are the workloads of a service that has a store for each tenant.
func placedStores() []workload {
	const about = "Six nodes have automatic membership and an archive, and each store is on three of them. "
	var steps []report.Point
	for _, step := range []report.Point{getStep, updateStep} {
		for _, route := range routes {
			steps = append(steps, byRoute(step, route))
		}
	}
	kinds := []load.Kind{load.StoreUpdate}
	setup := load.Setup{Shape: placed.Shape}
	return []workload{
		{Workload: describe("placed-calls", "Calls of a placed store",
			about+"64 callers use one store: through Host.Store and Host.DB on its leader, through a client, "+
				"and through Host.DB on a node without a replica.", report.ByLabel, report.Rate),
			kinds: kinds, shapes: embedded, setup: setup, points: steps, long: true, steps: measureRoutes},
		{Workload: describe("placed-idle", "Idle placed stores",
			about+"There is no load. Afterwards every node reads every store, and the sockets are counted.",
			report.ByGroups, report.CPUShare),
			kinds: kinds, shapes: embedded, setup: setup, points: groupsOf(0, 100, 1000),
			fresh: true, long: true, measure: measurePlacedIdle},
		{Workload: describe("placed-workers", "Idle workers on placed stores",
			about+"Each replica of 100 stores has an idle worker with this TTL, or one that sleeps. "+
				"Afterwards each store gets a job, and the median time until it begins is shown.",
			report.ByLabel, report.CPUShare),
			kinds: kinds, shapes: embedded, setup: setup, points: labels("5s", "1m", "sleeping"),
			fresh: true, long: true, measure: measurePlacedWorkers},
	}
}

// placeStores creates so many stores.
func (c *cell) placeStores(ctx context.Context, cluster load.Cluster, stores int) (placed.Cluster, error) {
	nodes, ok := cluster.(placed.Cluster)
	if !ok {
		return nil, load.ErrUnsupported
	}
	ctx, cancel := context.WithTimeout(ctx, createTimeout)
	defer cancel()
	if err := nodes.AwaitCatalog(ctx); err != nil {
		return nil, err
	}
	return nodes, c.createStores(ctx, nodes, stores)
}

func measureRoutes(ctx context.Context, c *cell, cluster load.Cluster) error {
	nodes, err := c.placeStores(ctx, cluster, 1)
	if err != nil {
		return err
	}
	order := slices.Clone(routes)
	if c.Round%2 == 1 {
		slices.Reverse(order) // The store's history grows, which must not always count against the same route.
	}
	phase := load.Phase{Workers: routeCallers, WarmUp: c.WarmUp, Window: c.Window}
	for _, step := range []report.Point{getStep, updateStep} {
		for _, route := range order {
			store, err := nodes.Reach(ctx, route)
			if err != nil {
				return err
			}
			operation := calls{load.Get, store.Get}
			if step == updateStep {
				operation = calls{load.StoreUpdate, store.Update}
			}
			if err := c.repeatedly(ctx, byRoute(step, route), phase, operation); err != nil {
				return err
			}
		}
	}
	return nil
}

func measurePlacedIdle(ctx context.Context, c *cell, p report.Point) (load.Measure, error) {
	return c.idleStores(ctx, p, p.Groups, nil)
}

func measurePlacedWorkers(ctx context.Context, c *cell, p report.Point) (load.Measure, error) {
	workers := map[string]*placed.Workers{
		"5s":       {TTL: 5 * time.Second},
		"1m":       {TTL: time.Minute},
		"sleeping": {SleepAfter: c.period() / 4},
	}
	return c.idleStores(ctx, p, cmp.Or(int(c.Stores), max(2, int(workerStores*c.Scale))), workers[p.Label])
}

// idleStores lets so many stores settle for half a period, and measures them for a whole one. workers may be nil.
func (c *cell) idleStores(
	ctx context.Context, p report.Point, stores int, workers *placed.Workers,
) (m load.Measure, err error) {
	cluster, err := c.start(ctx, 1)
	if err != nil {
		return m, err
	}
	defer func() { err = errors.Join(err, c.stop(cluster)) }()
	nodes, err := c.placeStores(ctx, cluster, stores)
	if err != nil {
		return m, err
	}
	ctx, cancel := context.WithTimeout(ctx, stepTimeout+c.WarmUp+2*c.period())
	defer cancel()
	if workers != nil {
		if err := nodes.StartWorkers(ctx, stores, *workers); err != nil {
			return m, err
		}
	}
	load.ResidentMemory() // Otherwise the garbage of the start is collected in the window.
	rest(ctx, max(c.WarmUp, c.period()/2))
	m.Window = c.period()
	err = c.profile(p, "", func() (err error) {
		m.Usage, err = load.Watch(ctx, cluster, c.Dir, 0, m.Window)
		return err
	})
	m.Values = dailyWrites(m, placed.Nodes)
	if workers != nil && err == nil {
		m.Values["job-ms"], err = medianJobMillis(ctx, nodes, stores)
	}
	for number := 0; number < stores && err == nil; number++ {
		err = nodes.ReadEverywhere(ctx, number)
	}
	if n := openSockets(); n > 0 {
		m.Values["sockets"] = float64(n)
	}
	return m, err
}

// medianJobMillis runs a job in one store after the other, and returns the median time from its append to its start.
func medianJobMillis(ctx context.Context, nodes placed.Cluster, stores int) (float64, error) {
	times := make([]time.Duration, stores)
	for number := range times {
		began := time.Now()
		if err := nodes.RunJob(ctx, number); err != nil {
			return 0, err
		}
		times[number] = time.Since(began)
	}
	slices.Sort(times)
	return times[stores/2].Seconds() * 1e3, nil
}

// openSockets counts the sockets of this process. It returns 0 without /proc.
func openSockets() (n int) {
	files, _ := filepath.Glob("/proc/self/fd/*") // The pattern is valid.
	for _, file := range files {
		if target, err := os.Readlink(file); err == nil && strings.HasPrefix(target, "socket:") {
			n++
		}
	}
	return n
}
