package suite

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/report"
)

// cellVariable holds the cell that a process is to measure, as JSON.
const cellVariable = "LEDGERKV_BENCH_CELL"

// startTimeout bounds the start of a cluster, and stepTimeout each step of an episode.
const (
	startTimeout = time.Minute
	stepTimeout  = 5 * time.Minute
)

// errViolation means that a system has broken one of its guarantees. Unlike other problems, it fails the run.
var errViolation = errors.New("a guarantee was violated")

// cell is a workload on a system in a shape, to be measured at some points in a process of its own.
type cell struct {
	System   string         `json:"system"`
	Workload string         `json:"workload"`
	Shape    load.Shape     `json:"shape"`
	Points   []report.Point `json:"points"`

	Round  int           `json:"round"`
	Window time.Duration `json:"window_ns"`
	WarmUp time.Duration `json:"warm_up_ns"`
	// Scale multiplies the sizes of preloaded stores and logs.
	Scale float64 `json:"scale"`
	// Repeats is how often an episode is repeated on one cluster.
	Repeats int    `json:"repeats"`
	Seed    uint64 `json:"seed"`
	// Rounds is Settings.Runs.
	Rounds int `json:"rounds,omitempty"`
	// Delay and History replace those of the workload's setup, unless they are 0.
	Delay   time.Duration `json:"delay_ns,omitempty"`
	History time.Duration `json:"history_ns,omitempty"`
	// Rows, Stores and Period are the flags with these names. 0 selects the default for Scale.
	Rows   uint64        `json:"rows,omitempty"`
	Stores uint64        `json:"stores,omitempty"`
	Period time.Duration `json:"period_ns,omitempty"`
	// BulkFill fills even a small store with transactions, which is faster.
	BulkFill bool `json:"bulk_fill,omitempty"`
	// FillHistory overwrites keys before the warm-up, until a history of the default size is full.
	FillHistory bool `json:"fill_history,omitempty"`
	// Dir is an existing directory for the cell's exclusive use.
	Dir string `json:"dir"`
	// Reopens is set if Dir has the data of another process's cluster, which is to be opened and kept.
	Reopens bool `json:"reopens,omitempty"`
	// Profiles is Settings.Profiles.
	Profiles string `json:"profiles,omitempty"`

	work   *workload
	system load.System
	tell   func(message) error
	starts int // clusters started so far
}

// message is a line of output from a cell's process.
type message struct {
	Point report.Point `json:"point"`
	// Doing describes the current step. Ended counts the operations so far during a measurement.
	Doing string `json:"doing,omitempty"`
	Ended uint64 `json:"ended,omitempty"`
	// Measure is set if the point was measured; Unsupported and Problem if it can't be.
	Measure     *load.Measure `json:"measure,omitempty"`
	Unsupported bool          `json:"unsupported,omitempty"`
	Problem     string        `json:"problem,omitempty"`
	// Violation is true if the problem is errViolation.
	Violation bool `json:"violation,omitempty"`
	// Delay and History repeat those of the cell with each Measure. An older program ignores them.
	Delay   time.Duration `json:"delay_ns,omitempty"`
	History time.Duration `json:"history_ns,omitempty"`
}

// serveCell reports whether this process was started to measure a cell. If so, it first measures
// the cell and writes the results to out.
func serveCell(ctx context.Context, systems []load.System, out io.Writer) (served bool, err error) {
	text := os.Getenv(cellVariable)
	if text == "" {
		return false, nil
	}
	c := &cell{}
	if err := json.Unmarshal([]byte(text), c); err != nil {
		return true, fmt.Errorf("suite: expected a cell as JSON: %w", err)
	}
	lines := bufio.NewWriter(out)
	c.tell = func(m message) error {
		data, err := json.Marshal(m)
		if err != nil {
			return err
		}
		_, _ = lines.Write(append(data, '\n')) // Flush returns the error
		return lines.Flush()
	}
	return true, c.run(ctx, systems)
}

// run measures all points. A point that can't be measured is reported in a message, not as an error.
func (c *cell) run(ctx context.Context, systems []load.System) error {
	all := workloads()
	i := slices.IndexFunc(all, func(w workload) bool { return w.Name == c.Workload })
	j := slices.IndexFunc(systems, func(s load.System) bool { return s.Info().Name == c.System })
	if i < 0 || j < 0 {
		return fmt.Errorf("suite: no workload %q or no system %q in this program", c.Workload, c.System)
	}
	c.work, c.system = &all[i], systems[j]
	for todo := c.Points; len(todo) > 0; {
		n := 1
		for !c.work.fresh && n < len(todo) && todo[n].Groups == todo[0].Groups {
			n++
		}
		if err := c.points(ctx, todo[:n]); err != nil {
			if tellErr := c.tellError(todo[0], err); tellErr != nil || ctx.Err() != nil {
				return errors.Join(tellErr, ctx.Err())
			}
			if errors.Is(err, load.ErrUnsupported) {
				return nil
			}
		}
		todo = todo[n:]
	}
	return nil
}

func (c *cell) tellError(p report.Point, err error) error {
	if errors.Is(err, load.ErrUnsupported) {
		return c.tell(message{Point: p, Unsupported: true})
	}
	if step, ok := errors.AsType[stepError](err); ok {
		p = step.point
	}
	return c.tell(message{Point: p, Problem: err.Error(), Violation: errors.Is(err, errViolation)})
}

// points measures points on one cluster, or lets the workload measure them in its own way.
func (c *cell) points(ctx context.Context, points []report.Point) error {
	if c.work.measure != nil {
		for _, p := range points {
			m, err := c.work.measure(ctx, c, p)
			if err != nil {
				return err
			}
			if err := c.found(p, m); err != nil {
				return err
			}
		}
		return nil
	}
	cluster, err := c.start(ctx, points[0].Groups)
	if err != nil {
		return err
	}
	if c.work.steps != nil {
		return errors.Join(c.work.steps(ctx, c, cluster), c.stop(cluster))
	}
	return errors.Join(c.loops(ctx, cluster, points), c.stop(cluster))
}

func (c *cell) found(p report.Point, m load.Measure) error {
	m.Round = c.Round
	return c.tell(message{Point: p, Measure: &m, Delay: c.Delay, History: c.History})
}

// start starts a cluster in a directory of its own.
func (c *cell) start(ctx context.Context, groups int) (load.Cluster, error) {
	c.starts++
	dir := filepath.Join(c.Dir, fmt.Sprint(c.starts))
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("suite: %w", err)
	}
	setup := c.work.setup
	setup.Shape = cmp.Or(setup.Shape, c.Shape)
	setup.Dir, setup.Groups = dir, max(groups, 1)
	setup.Delay = cmp.Or(c.Delay, setup.Delay)
	setup.History = cmp.Or(c.History, setup.History)
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	cluster, err := c.system.Start(ctx, setup)
	if err != nil {
		return nil, fmt.Errorf("starting: %w", err)
	}
	return cluster, nil
}

// stop closes a cluster and removes its data.
func (c *cell) stop(cluster load.Cluster) error {
	err := cluster.Close()
	if c.Reopens {
		return err
	}
	return errors.Join(err, os.RemoveAll(filepath.Join(c.Dir, fmt.Sprint(c.starts))))
}

// loops measures points of load on a cluster.
func (c *cell) loops(ctx context.Context, cluster load.Cluster, points []report.Point) error {
	t := c.traffic(max(points[0].Groups, 1))
	t.keys = cmp.Or(points[0].Size, t.keys)
	if c.work.preload {
		if err := c.preload(ctx, cluster, t, points[0]); err != nil {
			return fmt.Errorf("filling: %w", err)
		}
	}
	if c.FillHistory {
		if err := c.fillHistory(ctx, cluster, t, points[0]); err != nil {
			return fmt.Errorf("filling the history: %w", err)
		}
	}
	device := c.Dir
	if c.Shape == load.Running {
		device = "" // its data is not in the cell's directory
	}
	for _, p := range points {
		a, err := c.startWatchers(ctx, cluster, p)
		if err != nil {
			return fmt.Errorf("beginning to watch: %w", err)
		}
		m, err := c.profiled(ctx, p, cluster, load.Phase{Workers: p.Workers, Rate: p.Rate, WarmUp: c.WarmUp, Window: c.Window,
			Source: t.source, Device: device, Then: a.then(),
			// If the parent is gone, this process is about to exit.
			Progress: func(ended uint64) { _ = c.tell(message{Point: p, Ended: ended}) }})
		if err = errors.Join(err, a.stopWatchers(ctx, &m)); err != nil {
			return err
		}
		if m.Ended == 0 {
			return fmt.Errorf("no operation was done in %v; %d failed, the first of them so: %q",
				c.Window, m.Failed, m.FirstError)
		}
		if err := c.found(p, m); err != nil {
			return err
		}
	}
	return nil
}

// traffic creates the state that the workload's callers share.
func (c *cell) traffic(groups int) *traffic {
	t := &traffic{mix: c.work.mix, keys: scaled(c.work.keys, c.Scale), groups: groups, popular: c.work.popular,
		inserts: c.work.inserts, scanLimit: c.work.scanLimit, pageKeys: c.work.pageKeys,
		streams: c.work.streams, valueBytes: c.work.valueBytes, seed: c.Seed}
	if t.popular != evenly {
		t.zipf = load.NewZipf(t.keys)
	}
	return t
}

// scaled scales down a number of keys or entries for a short run, but not below 100 unless n is
// smaller.
func scaled(n uint64, scale float64) uint64 {
	const least = 100
	return min(n, max(least, uint64(float64(n)*scale)))
}
