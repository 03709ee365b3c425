package suite

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/report"
	"github.com/ledgerkv/ledgerkv/internal/bench/workloads/indexed"
)

const (
	indexedRows   = 1_000_000
	rowsPerLoad   = 1000 // in one transaction
	insertCallers = 64
)

// The steps of the workload "indexed", in order.
var (
	loadStep   = report.Point{Label: "load"}
	reopenStep = report.Point{Label: "reopen"}
	insertStep = report.Point{Label: "insert"}
	queryStep  = report.Point{Label: "query"}
)

func indexedTable() workload {
	const about = "A table with a unique and a plain index is loaded in transactions of 1,000 rows, and reopened. " +
		"At once, 64 callers insert rows durably. Then one caller queries 20 rows by the plain index. " +
		"An operation is a loaded row, the reopening, an insert or a query."
	return workload{
		Workload: describe("indexed", "A table with two indexes", about, report.ByLabel, report.Rate),
		kinds:    []load.Kind{indexed.Insert, indexed.Query}, shapes: []load.Shape{load.OneNode},
		points: []report.Point{loadStep, reopenStep, insertStep, queryStep}, long: true, steps: measureIndexed,
	}
}

// orgs returns the number of organizations among the loaded rows.
func (c *cell) orgs() int64 {
	rows := uint64(indexedRows)
	switch {
	case c.Workload == versionedReads:
		rows = versionedRows
	case slices.Contains(readWorkloads, c.Workload):
		rows = readRows
	}
	return int64(cmp.Or(c.Rows, scaled(rows, c.Scale)) / indexed.RowsPerOrg)
}

// measureIndexed measures all steps on one table, because loading it takes most of the time.
func measureIndexed(ctx context.Context, c *cell, cluster load.Cluster) error {
	table, ok := cluster.(indexed.Table)
	if !ok {
		return load.ErrUnsupported
	}
	if err := table.PrepareUsers(ctx); err != nil {
		return err
	}
	orgs := c.orgs()
	rows := orgs * indexed.RowsPerOrg
	query := func(ctx context.Context) error {
		found, err := table.QueryUsers(ctx, rand.Int64N(orgs))
		if err == nil && found != indexed.RowsPerOrg {
			return fmt.Errorf("expected %d rows from a query, found %d", indexed.RowsPerOrg, found)
		}
		return err
	}
	var inserted atomic.Int64
	insert := func(ctx context.Context) error {
		return table.InsertUser(ctx, indexed.NewUser(rows+inserted.Add(1)-1, orgs))
	}

	err := c.once(loadStep, cluster, uint64(rows), func() error { return c.loadUsers(ctx, table) })
	if err != nil {
		return err
	}
	if err := table.CloseFiles(ctx); err != nil {
		return err
	}
	runtime.GC() // A new process would not have to collect the closed database.
	err = c.once(reopenStep, cluster, 1, func() error {
		if err := table.OpenFiles(ctx); err != nil {
			return err
		}
		if err := table.PrepareUsers(ctx); err != nil {
			return err
		}
		return query(ctx)
	})
	if err != nil {
		return err
	}
	cold := load.Phase{Workers: insertCallers, Window: c.Window}
	if err := c.repeatedly(ctx, insertStep, cold, calls{indexed.Insert, insert}); err != nil {
		return err
	}
	for began := time.Now(); time.Since(began) < c.WarmUp; {
		if err := query(ctx); err != nil {
			return stepError{queryStep, err}
		}
	}
	c.awaitRest(ctx, cluster)
	warm := load.Phase{Workers: 1, WarmUp: c.WarmUp, Window: c.Window}
	return c.repeatedly(ctx, queryStep, warm, calls{indexed.Query, query})
}

// awaitRest waits until the process has nearly no background work, such as compacting or filling a cache, but for at
// most 60 warm-ups.
func (c *cell) awaitRest(ctx context.Context, cluster load.Cluster) {
	for i, quiet := 0, 0; i < 120 && quiet < 2; i++ {
		used := load.Meter(cluster, "")
		select {
		case <-time.After(c.WarmUp / 2):
		case <-ctx.Done():
			return
		}
		quiet++
		if cpu := used().CPU; cpu != nil && *cpu > c.WarmUp/20 {
			quiet = 0
		}
	}
}

func (c *cell) loadUsers(ctx context.Context, table indexed.Table) error {
	orgs := c.orgs()
	rows := orgs * indexed.RowsPerOrg
	batch := make([]indexed.User, 0, rowsPerLoad)
	for first := int64(0); first < rows; first += rowsPerLoad {
		batch = batch[:0]
		for id := first; id < min(first+rowsPerLoad, rows); id++ {
			batch = append(batch, indexed.NewUser(id, orgs))
		}
		if err := errors.Join(ctx.Err(), table.LoadUsers(ctx, batch)); err != nil {
			return err
		}
		if err := c.tell(message{Point: loadStep, Ended: uint64(first) + uint64(len(batch))}); err != nil {
			return err
		}
	}
	return nil
}

// once measures a step that performs a known number of operations.
func (c *cell) once(p report.Point, cluster load.Cluster, operations uint64, step func() error) error {
	if err := c.tell(message{Point: p, Doing: p.Label}); err != nil {
		return err
	}
	m := load.Measure{Ended: operations, Items: operations}
	err := c.profile(p, "", func() error {
		used := load.Meter(cluster, c.Dir)
		m.Began = time.Now()
		err := step()
		m.Window = time.Since(m.Began)
		m.Usage = used()
		return err
	})
	if err != nil {
		return stepError{p, err}
	}
	m.Values = map[string]float64{string(report.Duration): m.Window.Seconds() * 1e3}
	if p == loadStep {
		if resident, ok := load.ResidentMemory(); ok {
			m.Values[string(report.Resident)] = float64(resident)
		}
	}
	return c.foundStep(p, m)
}

// repeatedly measures a step in which callers repeat an operation. In a closed loop, any failure is an error. At a
// fixed rate, a system may be overloaded, and the report shows its failures.
func (c *cell) repeatedly(ctx context.Context, p report.Point, phase load.Phase, operation calls) error {
	if !slices.Contains(c.Points, p) {
		return nil
	}
	m, err := c.measureCalls(ctx, p, phase, operation)
	if err != nil {
		return err
	}
	return c.foundStep(p, m)
}

// measureCalls returns what repeatedly reports.
func (c *cell) measureCalls(
	ctx context.Context, p report.Point, phase load.Phase, operation calls,
) (load.Measure, error) {
	phase.Source = func(int) load.Source { return operation }
	phase.Device = c.Dir
	phase.Progress = func(ended uint64) { _ = c.tell(message{Point: p, Ended: ended}) } // as in loops
	m, err := c.profiled(ctx, p, operation, phase)
	if err != nil || (phase.Rate > 0 && m.Ended > 0) {
		return m, err
	}
	return m, failure(p, m)
}

// failure returns an error if an operation of a step has failed, or none has ended.
func failure(p report.Point, m load.Measure) error {
	if m.Ended == 0 || m.Failed > 0 {
		return stepError{p, fmt.Errorf("%d operations ended and %d failed: %s", m.Ended, m.Failed, m.FirstError)}
	}
	return nil
}

// foundStep reports a step, unless it only ran to prepare the following ones.
func (c *cell) foundStep(p report.Point, m load.Measure) error {
	if !slices.Contains(c.Points, p) {
		return nil
	}
	return c.found(p, m)
}

// stepError is an error that belongs to one of the points that share a cluster.
type stepError struct {
	point report.Point
	error
}

// calls presents a function to load.Run, as both the load.Source and the load.Cluster.
type calls struct {
	kind load.Kind
	call func(context.Context) error
}

func (c calls) Next(op *load.Op, _ load.Done) { op.Kind = c.kind }
func (c calls) Close() error                  { return nil }

func (c calls) Do(ctx context.Context, _ *load.Op) (load.Done, error) {
	return load.Done{Items: 1}, c.call(ctx)
}
