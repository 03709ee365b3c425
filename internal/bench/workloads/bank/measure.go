package bank

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
)

// Measure runs the step's callers in this process. Each calls transact in a closed loop, with its own number. The usage
// covers this process and those in pids, and is measured even if there are no callers.
func (s Step) Measure(
	ctx context.Context, pids []int, transact func(ctx context.Context, caller int) error,
) (load.Measure, error) {
	c := callers{s.Kind, pids, transact}
	if s.Callers == 0 {
		usage, err := load.Watch(ctx, c, s.Device, s.WarmUp, s.Window)
		return load.Measure{Usage: usage}, err
	}
	return load.Run(ctx, c, load.Phase{
		Workers: s.Callers, WarmUp: s.WarmUp, Window: s.Window, Device: s.Device,
		Source: func(int) load.Source { return c },
	})
}

// callers presents a function to load.Run, as both the load.Source and the load.Cluster.
type callers struct {
	kind     load.Kind
	pids     []int
	transact func(ctx context.Context, caller int) error
}

func (c callers) Next(op *load.Op, _ load.Done) { op.Kind = c.kind }
func (c callers) PIDs() []int                   { return c.pids }
func (c callers) Close() error                  { return nil }

func (c callers) Do(ctx context.Context, op *load.Op) (load.Done, error) {
	return load.Done{Items: 1}, c.transact(ctx, op.Worker)
}

// Tally adds up the commits of a step. It is safe for concurrent use.
type Tally struct {
	commits, amount atomic.Int64
}

// Add counts a payment that has been committed.
func (t *Tally) Add(p Payment) {
	t.commits.Add(1)
	t.amount.Add(int64(p.Amount))
}

// Result returns the step's result. All transactions must have ended.
func (t *Tally) Result(m load.Measure) Result {
	return Result{Measure: m, Commits: int(t.commits.Load()), Amount: t.amount.Load()}
}

// Result is the result of a step.
type Result struct {
	Measure load.Measure
	// Commits and the sum of their amounts include the transactions before and after the window.
	Commits int
	Amount  int64
}

// Merge adds the result that another process had in the same window.
func (r *Result) Merge(other Result) error {
	r.Commits += other.Commits
	r.Amount += other.Amount

	m, o := &r.Measure, other.Measure
	m.Ended += o.Ended
	m.Items += o.Items
	m.Failed += o.Failed
	m.FirstError = cmp.Or(m.FirstError, o.FirstError)
	m.Slices = nil // Their percentiles can't be merged.

	// The device's counters already include all processes.
	m.Usage.CPU = sum(m.Usage.CPU, o.Usage.CPU)
	m.Usage.Written = sum(m.Usage.Written, o.Usage.Written)
	m.Usage.Peak = sum(m.Usage.Peak, o.Usage.Peak)
	m.Usage.Allocations = sum(m.Usage.Allocations, o.Usage.Allocations)
	m.Usage.Allocated = sum(m.Usage.Allocated, o.Usage.Allocated)

	for kind, latency := range o.Latency {
		parts := []load.Latency{latency}
		if own, ok := m.Latency[kind]; ok {
			parts = append(parts, own)
		}
		merged, err := load.MergeLatencies(parts)
		if err != nil {
			return err
		}
		m.Latency[kind] = merged
	}
	return nil
}

// sum returns nil if either figure is unknown.
func sum[T uint64 | time.Duration](a, b *T) *T {
	if a == nil || b == nil {
		return nil
	}
	total := *a + *b
	return &total
}
