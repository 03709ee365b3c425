package suite

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/report"
)

const (
	plainLoad    = "table-load"
	expiringLoad = "table-load-ttl"
	// The deadlines of a load are spread evenly over this time. They begin after it has timed out.
	deadlineSpread = 30 * 24 * time.Hour
)

var loadSizes = []uint64{10_000, 1_000_000}

// tableLoads are the same load without and with deadlines. Nothing runs beside it, so that its CPU time is its own.
func tableLoads() []workload {
	plain := workload{
		Workload: describe(plainLoad, "Bulk load",
			"This many rows with 128-byte payloads are loaded into a table with three indexes, one of them unique. "+
				"An operation is a row.", report.BySize, report.Duration),
		kinds: []load.Kind{load.Bulk}, shapes: []load.Shape{load.OneNode, load.ThreeNodes, load.OneNodeRemote},
		points: sizes(loadSizes...), fresh: true, long: true, measure: measureLoad,
	}
	expiring := plain
	expiring.Workload = describe(expiringLoad, "Bulk load with TTLs",
		"As before, and each row has a deadline of its own, at random within 30 days.", report.BySize, report.Duration)
	expiring.kinds = []load.Kind{load.Bulk, load.BulkExpiring}
	return []workload{plain, expiring}
}

// loadTargets show what the deadlines cost.
func loadTargets(system string, scale float64) (targets []report.Target) {
	for _, rows := range loadSizes {
		p := report.Point{Size: scaled(rows, scale)}
		targets = append(targets, report.Target{
			Title:   fmt.Sprintf("CPU time of a load of %d rows with TTLs, against none", p.Size),
			Of:      report.Subject{System: system, Workload: expiringLoad, Point: p},
			Against: report.Subject{System: system, Workload: plainLoad, Point: p},
			Figure:  report.CPUPerOp,
		})
	}
	return targets
}

// measureLoad loads the rows of a point, on a new cluster.
func measureLoad(ctx context.Context, c *cell, p report.Point) (m load.Measure, err error) {
	cluster, err := c.start(ctx, 1)
	if err != nil {
		return m, err
	}
	defer func() { err = errors.Join(err, c.stop(cluster)) }()
	table, ok := cluster.(load.BulkWriter)
	if !ok {
		return m, load.ErrUnsupported
	}
	ctx, cancel := context.WithTimeout(ctx, bulkTimeout)
	defer cancel()
	if err := table.PrepareRows(ctx); err != nil {
		return m, err
	}
	m = load.Measure{Began: time.Now(), Ended: p.Size, Items: p.Size}
	err = c.profile(p, "", func() error {
		used := load.Meter(cluster, c.Dir)
		began := time.Now()
		_, err := c.loadRows(ctx, table, int(p.Size))
		m.Window = time.Since(began)
		m.Usage = used()
		return err
	})
	if err != nil {
		return m, err
	}
	took := m.Window.Seconds() * 1e3
	m.Values = map[string]float64{string(report.Duration): took, "max_ms": took}
	rows, err := table.CountRows(ctx)
	if err == nil && uint64(rows) != p.Size {
		err = fmt.Errorf("expected %d rows after the load, found %d", p.Size, rows)
	}
	return m, err
}

// loadRows makes the load of the cell's workload.
func (c *cell) loadRows(ctx context.Context, table load.BulkWriter, n int) (int, error) {
	if c.Workload == plainLoad {
		return table.LoadRows(ctx, n)
	}
	loader, ok := table.(load.ExpiringLoader)
	if !ok {
		return 0, load.ErrUnsupported
	}
	first := time.Now().Add(bulkTimeout)
	random := rand.New(rand.NewPCG(c.Seed, 0))
	return loader.LoadExpiringRows(ctx, n, func() time.Time {
		return first.Add(time.Duration(random.Int64N(int64(deadlineSpread))))
	})
}
