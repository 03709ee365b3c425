package suite

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/report"
)

const (
	// otherRows is the most rows that the other writer uses. They are spread evenly among the loaded ones.
	otherRows = 1000
	// bulkTimeout bounds the load and the delete together.
	bulkTimeout = 30 * time.Minute
)

func tableBulk() workload {
	const about = "This many rows with 128-byte payloads are loaded into a table with three indexes, one of them " +
		"unique, and then deleted by a query. Meanwhile another writer puts rows into the table, one at a time. " +
		"An operation is a row that is loaded and deleted."
	return workload{
		Workload: describe("table-bulk", "Bulk load and delete", about, report.BySize, report.Duration),
		kinds:    []load.Kind{load.Bulk}, shapes: []load.Shape{load.OneNode, load.ThreeNodes, load.OneNodeRemote},
		points: sizes(100_000, 1_000_000), fresh: true, long: true, measure: measureBulk,
	}
}

// bulkTargets show how the times grow with the rows, and how long the other writer waits.
func bulkTargets(system string, scale float64) []report.Target {
	of := func(rows uint64) report.Subject {
		return report.Subject{System: system, Workload: "table-bulk", Point: report.Point{Size: scaled(rows, scale)}}
	}
	growth := func(what string, f report.Figure) report.Target {
		return report.Target{Title: what + " with ten times the rows",
			Of: of(1_000_000), Against: of(100_000), Figure: f}
	}
	return []report.Target{
		growth("bulk load time", report.LoadTime),
		growth("bulk delete time", report.DeleteTime),
		{Title: "slowest put beside a bulk load and delete, against 1 s",
			Of: of(1_000_000), Constant: 1000, Figure: report.SlowestPut},
	}
}

// otherWriter puts rows in a closed loop, beside one step at a time.
type otherWriter struct {
	table load.BulkWriter
	// loaded is the number of rows in the bulk load.
	loaded  int
	puts    int
	slowest time.Duration
}

// rows returns how many different rows it has written.
func (w *otherWriter) rows() int { return min(w.puts, otherRows, w.loaded) }

// run puts rows until stop is closed, and at least one. It lets the last put finish, so that rows is exact.
func (w *otherWriter) run(ctx context.Context, stop <-chan struct{}) error {
	places := min(otherRows, w.loaded)
	for {
		began := time.Now()
		if err := w.table.PutRowAfter(ctx, w.puts%places*(w.loaded/places)); err != nil {
			return fmt.Errorf("the other writer: %w", err)
		}
		w.slowest = max(w.slowest, time.Since(began))
		w.puts++
		select {
		case <-stop:
			return nil
		default:
		}
	}
}

// beside runs a step while it writes. It returns the step's duration, and its own puts per second.
func (w *otherWriter) beside(ctx context.Context, step func() error) (took time.Duration, rate float64, err error) {
	before := w.puts
	stop := make(chan struct{})
	ended := make(chan error)
	began := time.Now()
	go func() { ended <- w.run(ctx, stop) }()
	err = step()
	took = time.Since(began)
	close(stop)
	err = errors.Join(err, <-ended)
	return took, float64(w.puts-before) / time.Since(began).Seconds(), err
}

// measureBulk loads and deletes the rows of a point, on a new cluster.
func measureBulk(ctx context.Context, c *cell, p report.Point) (m load.Measure, err error) {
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
	other := &otherWriter{table: table, loaded: int(p.Size)}
	_, alone, err := other.beside(ctx, func() error {
		clock := load.SystemClock()
		clock.Wait(ctx, clock.Now()+c.WarmUp)
		return ctx.Err()
	})
	if err != nil {
		return m, err
	}
	other.slowest = 0
	m, err = c.loadAndDelete(ctx, p, other, load.Meter(cluster, c.Dir))
	if err != nil {
		return m, err
	}
	m.Values[string(report.PutsAlone)] = alone
	left, err := table.CountRows(ctx)
	if err == nil && left != other.rows() {
		err = fmt.Errorf("expected only the other writer's %d rows after the delete, found %d", other.rows(), left)
	}
	return m, err
}

// loadAndDelete times both steps beside the other writer.
func (c *cell) loadAndDelete(
	ctx context.Context, p report.Point, other *otherWriter, used func() load.Usage,
) (load.Measure, error) {
	m := load.Measure{Began: time.Now(), Ended: p.Size, Items: p.Size, Values: map[string]float64{}}
	for _, step := range []struct {
		doing      string
		time, puts report.Figure
		run        func() (rows int, err error)
	}{
		{"loading", report.LoadTime, report.PutsInLoad,
			func() (int, error) { return other.table.LoadRows(ctx, int(p.Size)) }},
		{"deleting", report.DeleteTime, report.PutsInDelete,
			func() (int, error) { return other.table.DeleteRows(ctx) }},
	} {
		if err := c.tell(message{Point: p, Doing: fmt.Sprintf("%s, %d", step.doing, p.Size)}); err != nil {
			return m, err
		}
		var rows int
		err := c.profile(p, "_"+step.doing, func() error {
			took, rate, err := other.beside(ctx, func() (err error) {
				rows, err = step.run()
				return err
			})
			m.Window += took
			m.Values[string(step.time)] = took.Seconds() * 1e3
			m.Values[string(step.puts)] = rate
			return err
		})
		if err != nil {
			return m, fmt.Errorf("%s: %w", step.doing, err)
		}
		if uint64(rows) != p.Size {
			return m, fmt.Errorf("%s: expected %d rows, found %d", step.doing, p.Size, rows)
		}
	}
	m.Usage = used()
	m.Values[string(report.Duration)] = m.Window.Seconds() * 1e3
	m.Values["max_ms"] = m.Values[string(report.Duration)]
	m.Values[string(report.SlowestPut)] = other.slowest.Seconds() * 1e3
	return m, nil
}
