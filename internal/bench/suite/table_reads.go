package suite

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/report"
	"github.com/ledgerkv/ledgerkv/internal/bench/workloads/indexed"
)

// The workloads that read the table of the workload "indexed".
const (
	indexedReads   = "indexed-reads"
	versionedReads = "versioned-reads"
	uncachedReads  = "uncached-reads"
	followerReads  = "follower-reads"
)

var readWorkloads = []string{indexedReads, versionedReads, uncachedReads, followerReads}

// readRows is the default size of their table, except in versionedReads.
const readRows = 200_000

// smallCache is CacheBytes in uncachedReads. Pebble's block cache also gets the 32 MiB that are set aside for
// memtables, which are empty during the reads.
const smallCache = 8 << 20

// programHeap stands for the heap of the program that embeds a database. Without it, a database that keeps nothing
// on the heap would start a garbage collection every 4 MiB.
const programHeap = 100 << 20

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
				"index. Rows are also read beside a writer. LedgerKV also reads through Host.DB, in a transaction, "+
				"and with a TTL on 1 row in 100.",
			report.ByLabel, report.Rate),
		kinds: []load.Kind{indexed.Read}, shapes: []load.Shape{load.OneNode},
		points: slices.Concat(readSteps, []report.Point{writerStep}), steps: measureReads,
	}
	for _, step := range rowSteps {
		one.points = append(one.points, whileWritten(step))
	}
	for _, r := range routedSteps() {
		one.points = append(one.points, r.point())
	}
	versioned := workload{
		Workload: describe(versionedReads, "Reads of a table with old versions",
			"One caller reads ranges of a table of 20,000 rows, before and after each row is overwritten 30 times. "+
				"LedgerKV keeps all versions.", report.ByLabel, report.Rate),
		kinds: one.kinds, shapes: one.shapes, setup: load.Setup{History: -1},
		points: slices.Clone(rangeSteps), steps: measureVersionedReads,
	}
	for _, step := range rangeSteps {
		versioned.points = append(versioned.points, withVersions(step))
	}
	uncached := workload{
		Workload: describe(uncachedReads, "Reads of a table with small caches",
			"One caller reads the table of indexed-reads, with a CacheBytes of 8 MiB. With Pebble's allowance for "+
				"memtables, the caches have 40 MiB, and hold most blocks. The files are in the page cache.",
			report.ByLabel, report.Rate),
		kinds: []load.Kind{indexed.UncachedRead}, shapes: one.shapes, setup: load.Setup{CacheBytes: smallCache},
		points: readSteps, steps: measureUncachedReads,
	}
	follower := workload{
		Workload: describe(followerReads, "Reads of a table on a follower",
			"One caller on a follower reads a table of 200,000 rows: a row by its key, and 20 rows by an index. "+
				"The reads are linearizable, at most 100 ms old, or local.", report.ByLabel, report.Rate),
		kinds: []load.Kind{indexed.FollowerRead}, shapes: embedded, steps: measureFollowerReads,
	}
	for _, step := range followerSteps {
		for _, level := range readLevels {
			follower.points = append(follower.points, atLevel(step, level))
		}
	}
	all := []workload{one, versioned, uncached, follower}
	for i := range all {
		w := &all[i]
		w.long, w.allRounds = true, true
		w.steps = withProgramHeap(w.steps)
	}
	return all
}

// withProgramHeap runs steps with programHeap in addition to the system's own heap.
func withProgramHeap(steps measureSteps) measureSteps {
	return func(ctx context.Context, c *cell, cluster load.Cluster) error {
		heap := make([]byte, int(programHeap*c.Scale))
		defer runtime.KeepAlive(heap)
		return steps(ctx, c, cluster)
	}
}

// readCall performs one read of random rows, and checks its result.
type readCall = func(context.Context) error

func measureReads(ctx context.Context, c *cell, cluster load.Cluster) error {
	table, err := c.readableTable(ctx, cluster)
	if err != nil {
		return err
	}
	reads := c.readerReads(table.Reader())
	routed, hasRoutes := cluster.(indexed.Routed)
	steps := slices.Clone(readSteps)
	if hasRoutes {
		more, err := c.addRoutes(ctx, routed, reads)
		if err != nil {
			return err
		}
		steps = append(steps, more...)
	}
	// The steps that change the table come last.
	if err := c.measureRounds(ctx, steps, reads); err != nil {
		return err
	}
	if err := c.measureWhileWritten(ctx, table, reads); err != nil {
		return err
	}
	if !hasRoutes {
		return nil
	}
	if err := c.addTTLs(ctx, routed); err != nil {
		return stepError{countWithTTLs.point(), err}
	}
	c.awaitRest(ctx, cluster)
	return c.measureRounds(ctx, []report.Point{countWithTTLs.point()}, reads)
}

func measureUncachedReads(ctx context.Context, c *cell, cluster load.Cluster) error {
	table, err := c.readableTable(ctx, cluster)
	if err != nil {
		return err
	}
	return c.measureRounds(ctx, readSteps, c.readerReads(table.Reader()))
}

// readableTable returns the cluster's table, loaded and warm.
func (c *cell) readableTable(ctx context.Context, cluster load.Cluster) (indexed.Readable, error) {
	table, ok := cluster.(indexed.Readable)
	if !ok {
		return nil, load.ErrUnsupported
	}
	if err := c.fillTable(ctx, cluster); err != nil {
		return nil, err
	}
	return table, c.reopenAndWarm(ctx, cluster, table)
}

// reopenAndWarm reopens a table after its writes, and warms it. LedgerKV holds recent commits above Pebble. Otherwise
// the steps would read those instead of the files, until one of them paid for the move.
func (c *cell) reopenAndWarm(ctx context.Context, cluster load.Cluster, table indexed.Readable) error {
	if err := table.CloseFiles(ctx); err != nil {
		return err
	}
	if err := table.OpenFiles(ctx); err != nil {
		return err
	}
	if err := table.PrepareUsers(ctx); err != nil {
		return err
	}
	return c.warmTable(ctx, cluster, table.Reader())
}

// inRounds calls measure for each round of the run.
func (c *cell) inRounds(measure func() error) error {
	for c.Round = range max(c.Rounds, 1) {
		if err := measure(); err != nil {
			return err
		}
	}
	return nil
}

// measureRounds measures steps in each round of the run.
func (c *cell) measureRounds(ctx context.Context, steps []report.Point, reads map[report.Point]readCall) error {
	return c.inRounds(func() error {
		for _, step := range steps {
			if err := c.measureRead(ctx, step, calls{c.work.kinds[0], reads[step]}); err != nil {
				return err
			}
		}
		return nil
	})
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
	reads := map[report.Point]readCall{}
	for _, level := range readLevels {
		follower, err := nodes.Follower(ctx, level)
		if err != nil {
			return err
		}
		for step, read := range c.replicaReads(follower) {
			reads[atLevel(step, level)] = read
		}
	}
	return c.measureRounds(ctx, c.Points, reads)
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
	if err := c.loadUsers(ctx, table); err != nil {
		return err
	}
	// LedgerKV compares each index with the rows once for a build. A query would leave that to the background.
	return table.PrepareUsers(ctx)
}

// warmTable reads the whole table in every way, so that no step pays for filling the caches. It then waits for
// background work.
func (c *cell) warmTable(ctx context.Context, cluster load.Cluster, from indexed.Replica) error {
	passes := 2 // A cache that grows during the first pass has evicted entries by then.
	if c.work.setup.CacheBytes != 0 {
		passes = 1
	}
	for range passes {
		if err := c.readAll(ctx, from); err != nil {
			return fmt.Errorf("warming up: %w", err)
		}
	}
	touchHeap(int(programHeap * c.Scale))
	c.awaitRest(ctx, cluster)
	return nil
}

// touchHeap makes garbage for two collections of a heap with so many live bytes. The first use of a page is
// slow, and a small table's warm-up would leave most of that to the first steps.
func touchHeap(live int) {
	const page = 4 << 10
	var garbage atomic.Pointer[[page]byte] // so that the pages are on the heap
	for range 2 * live / page {
		garbage.Store(&[page]byte{1})
	}
}

// readAll reads every row, index entry and range that from can read.
func (c *cell) readAll(ctx context.Context, from indexed.Replica) error {
	orgs := c.orgs()
	rows := orgs * indexed.RowsPerOrg
	err := errors.Join(readEach(ctx, rows, 1, from.GetUser), readEach(ctx, orgs, 1, from.QueryUsers))
	reader, ok := from.(indexed.Reader)
	if !ok || err != nil {
		return err
	}
	find := func(ctx context.Context, id int64) (indexed.User, error) {
		return reader.FindUser(ctx, indexed.Email(id))
	}
	_, allErr := reader.CountUsers(ctx)
	_, rangeErr := reader.CountByOrg(ctx, 0, orgs)
	return errors.Join(allErr, rangeErr,
		readEach(ctx, rows, 1, find),
		readEach(ctx, rows, indexed.RowsPerPage, reader.PageUsers),
		readEach(ctx, orgs, indexed.RowsPerPage/indexed.RowsPerOrg, reader.PageByOrg))
}

// readEach calls read with the multiples of stride in [0, end).
func readEach[T any](ctx context.Context, end, stride int64, read func(context.Context, int64) (T, error)) error {
	for at := int64(0); at < end; at += stride {
		if _, err := read(ctx, at); err != nil {
			return err
		}
	}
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
	return c.repeatedly(ctx, p, c.oneCaller(), read)
}

func (c *cell) oneCaller() load.Phase {
	return load.Phase{Workers: 1, WarmUp: c.WarmUp, Window: c.Window}
}

// expect returns the error of a read, or an error if its result is wrong.
func expect(what string, want, got int64, err error) error {
	if err == nil && got != want {
		return fmt.Errorf("expected %s %d, found %d", what, want, got)
	}
	return err
}
