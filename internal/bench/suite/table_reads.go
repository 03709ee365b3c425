package suite

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/report"
	"github.com/ledgerkv/ledgerkv/internal/bench/workloads/indexed"
)

// The workloads that only read the table of the workload "indexed".
const (
	indexedReads  = "indexed-reads"
	uncachedReads = "uncached-reads"
	followerReads = "follower-reads"
)

var readWorkloads = []string{indexedReads, uncachedReads, followerReads}

// readRows is the default size of their table.
const readRows = 200_000

// smallCache is the size of the caches in uncachedReads. The rows alone are three times as large.
const smallCache = 8 << 20

// The steps of indexedReads, besides queryStep.
var (
	getStep    = report.Point{Label: "get"}
	lookupStep = report.Point{Label: "lookup"}
	pageStep   = report.Point{Label: "page"}
	countStep  = report.Point{Label: "count"}
	// These two read a range of the plain index.
	indexPageStep  = report.Point{Label: "index-page"}
	indexCountStep = report.Point{Label: "index-count"}
)

var (
	readSteps     = []report.Point{getStep, lookupStep, pageStep, countStep, queryStep, indexPageStep, indexCountStep}
	followerSteps = []report.Point{getStep, queryStep}
	readLevels    = []indexed.Level{indexed.Linearizable, indexed.Recent, indexed.Local}
)

// atLevel returns the point of followerReads that has a step at a level.
func atLevel(step report.Point, level indexed.Level) report.Point {
	return report.Point{Label: step.Label + "-" + string(level)}
}

func tableReads() []workload {
	one := workload{
		Workload: describe(indexedReads, "Reads of a table with two indexes",
			"One caller reads a table of 200,000 rows: a row by its key, a row by the unique index, a page of 100 "+
				"rows, the number of all rows, 20 rows by the plain index, and a page and a count of a range of that "+
				"index. LedgerKV also reads through Host.DB, in a transaction, and with a TTL on 1 row in 100.",
			report.ByLabel, report.Rate),
		kinds: []load.Kind{indexed.Read}, shapes: []load.Shape{load.OneNode},
		points: slices.Clone(readSteps), long: true, steps: measureReads,
	}
	for _, r := range routedSteps() {
		one.points = append(one.points, r.point())
	}
	uncached := workload{
		Workload: describe(uncachedReads, "Reads of a table beyond the cache",
			"One caller reads the table of indexed-reads, with caches of 8 MiB. The files are in the page cache.",
			report.ByLabel, report.Rate),
		kinds: []load.Kind{indexed.UncachedRead}, shapes: one.shapes, setup: load.Setup{CacheBytes: smallCache},
		points: readSteps, long: true, steps: measureReads,
	}
	follower := workload{
		Workload: describe(followerReads, "Reads of a table on a follower",
			"One caller on a follower reads a table of 200,000 rows: a row by its key, and 20 rows by an index. "+
				"The reads are linearizable, at most 100 ms old, or local.", report.ByLabel, report.Rate),
		kinds: []load.Kind{indexed.FollowerRead}, shapes: embedded, long: true, steps: measureFollowerReads,
	}
	for _, step := range followerSteps {
		for _, level := range readLevels {
			follower.points = append(follower.points, atLevel(step, level))
		}
	}
	return []workload{one, uncached, follower}
}

// readCall performs one read of random rows, and checks its result.
type readCall = func(context.Context) error

func measureReads(ctx context.Context, c *cell, cluster load.Cluster) error {
	table, ok := cluster.(indexed.Readable)
	if !ok {
		return load.ErrUnsupported
	}
	reader := table.Reader()
	if err := c.fillTable(ctx, cluster); err != nil {
		return err
	}
	if err := c.warmTable(ctx, cluster, reader); err != nil {
		return err
	}
	reads := c.readerReads(reader)
	for _, step := range readSteps {
		if err := c.measureRead(ctx, step, calls{indexed.Read, reads[step]}); err != nil {
			return err
		}
	}
	if routed, ok := cluster.(indexed.Routed); ok && c.Workload == indexedReads {
		return c.measureRoutes(ctx, cluster, routed, reads[countStep])
	}
	return nil
}

// readerReads returns the calls of readSteps.
func (c *cell) readerReads(reader indexed.Reader) map[report.Point]readCall {
	orgs := c.orgs()
	rows := orgs * indexed.RowsPerOrg
	perPage := min(rows, indexed.RowsPerPage)
	reads := c.replicaReads(reader)
	reads[lookupStep] = func(ctx context.Context) error {
		id := rand.Int64N(rows)
		user, err := reader.FindUser(ctx, indexed.Email(id))
		return expect("the ID", id, user.ID, err)
	}
	reads[pageStep] = func(ctx context.Context) error {
		found, err := reader.PageUsers(ctx, rand.Int64N(rows-perPage+1))
		return expect("a page of", perPage, int64(found), err)
	}
	reads[countStep] = func(ctx context.Context) error {
		found, err := reader.CountUsers(ctx)
		return expect("a count of", rows, int64(found), err)
	}
	reads[indexPageStep] = func(ctx context.Context) error {
		found, err := reader.PageByOrg(ctx, rand.Int64N(orgs-perPage/indexed.RowsPerOrg+1))
		return expect("a page of", perPage, int64(found), err)
	}
	reads[indexCountStep] = func(ctx context.Context) error {
		// The bounds vary, so that a store can't answer with its last result.
		from := rand.Int64N(orgs/10 + 1)
		to := orgs - rand.Int64N(orgs/10+1)
		found, err := reader.CountByOrg(ctx, from, to)
		return expect("a count of", (to-from)*indexed.RowsPerOrg, int64(found), err)
	}
	return reads
}

func measureFollowerReads(ctx context.Context, c *cell, cluster load.Cluster) error {
	nodes, ok := cluster.(indexed.Replicated)
	if !ok {
		return load.ErrUnsupported
	}
	if err := c.fillTable(ctx, cluster); err != nil {
		return err
	}
	local, err := nodes.Follower(ctx, indexed.Local)
	if err != nil {
		return err
	}
	if err := c.warmTable(ctx, cluster, local); err != nil {
		return err
	}
	for _, step := range followerSteps {
		for _, level := range readLevels {
			follower, err := nodes.Follower(ctx, level)
			if err != nil {
				return err
			}
			read := calls{indexed.FollowerRead, c.replicaReads(follower)[step]}
			if err := c.measureRead(ctx, atLevel(step, level), read); err != nil {
				return err
			}
		}
	}
	return nil
}

// fillTable creates and loads the table.
func (c *cell) fillTable(ctx context.Context, cluster load.Cluster) error {
	table, ok := cluster.(indexed.Table)
	if !ok {
		return load.ErrUnsupported
	}
	if err := table.PrepareUsers(ctx); err != nil {
		return err
	}
	return c.loadUsers(ctx, table)
}

// warmTable reads every row once, so that the first step doesn't pay for filling the caches. It then waits for the
// background work of the load.
func (c *cell) warmTable(ctx context.Context, cluster load.Cluster, from indexed.Replica) error {
	for id := range c.orgs() * indexed.RowsPerOrg {
		if _, err := from.GetUser(ctx, id); err != nil {
			return err
		}
	}
	c.awaitRest(ctx, cluster)
	return nil
}

// replicaReads returns the calls of getStep and queryStep.
func (c *cell) replicaReads(from indexed.Replica) map[report.Point]readCall {
	orgs := c.orgs()
	return map[report.Point]readCall{
		getStep: func(ctx context.Context) error {
			id := rand.Int64N(orgs * indexed.RowsPerOrg)
			user, err := from.GetUser(ctx, id)
			return expect("the ID", id, user.ID, err)
		},
		queryStep: func(ctx context.Context) error {
			found, err := from.QueryUsers(ctx, rand.Int64N(orgs))
			return expect("a query result of", indexed.RowsPerOrg, int64(found), err)
		},
	}
}

func (c *cell) measureRead(ctx context.Context, p report.Point, read calls) error {
	return c.repeatedly(ctx, p, load.Phase{Workers: 1, WarmUp: c.WarmUp, Window: c.Window}, read)
}

// expect returns the error of a read, or an error if its result is wrong.
func expect(what string, want, got int64, err error) error {
	if err == nil && got != want {
		return fmt.Errorf("expected %s %d, found %d", what, want, got)
	}
	return err
}
