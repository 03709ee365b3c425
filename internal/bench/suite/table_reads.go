package suite

import (
	"context"
	"fmt"
	"math/rand/v2"

	"github.com/ledgerkv/ledgerkv/internal/bench/indexed"
	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/report"
)

// The workloads that only read the table of the workload "indexed".
const (
	indexedReads  = "indexed-reads"
	followerReads = "follower-reads"
)

// readRows is the default size of their table.
const readRows = 200_000

// The steps of indexedReads, besides queryStep.
var (
	getStep    = report.Point{Label: "get"}
	lookupStep = report.Point{Label: "lookup"}
	pageStep   = report.Point{Label: "page"}
	countStep  = report.Point{Label: "count"}
)

var (
	readSteps     = []report.Point{getStep, lookupStep, pageStep, countStep, queryStep}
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
				"rows, the number of all rows, and 20 rows by the plain index.", report.ByLabel, report.Rate),
		kinds: []load.Kind{indexed.Read}, shapes: []load.Shape{load.OneNode},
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
	return []workload{one, follower}
}

// readCall performs one read of random rows, and checks its result.
type readCall = func(context.Context) error

func measureReads(ctx context.Context, c *cell, cluster load.Cluster) error {
	reader, ok := cluster.(indexed.Reader)
	if !ok {
		return load.ErrUnsupported
	}
	if err := c.fillTable(ctx, cluster); err != nil {
		return err
	}
	if err := c.warmTable(ctx, cluster, reader); err != nil {
		return err
	}
	rows := c.orgs() * indexed.RowsPerOrg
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
	for _, step := range readSteps {
		if err := c.measureRead(ctx, step, calls{indexed.Read, reads[step]}); err != nil {
			return err
		}
	}
	return nil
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
