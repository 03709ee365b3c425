package suite

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/report"
	"github.com/ledgerkv/ledgerkv/internal/bench/workloads/bank"
)

// fakeBank stands for PostgreSQL. Each step drains up to speed jobs with an amount of 1.
type fakeBank struct {
	incapable
	speed, lostJobs int
	jobs            int
	balance         int64
}

func (*fakeBank) Info() load.Info {
	return load.Info{Name: postgres, Shapes: []load.Shape{load.ThreeProcesses}, Kinds: []load.Kind{bank.TPCB}}
}

func (*fakeBank) LoadBank(context.Context, bank.Size) error           { return nil }
func (*fakeBank) PrepareStep(context.Context, bank.Step) error        { return nil }
func (b *fakeBank) CountJobs(context.Context, bank.Step) (int, error) { return b.jobs, nil }

func (b *fakeBank) RunStep(_ context.Context, step bank.Step) (bank.Result, error) {
	n := min(b.speed, step.Jobs)
	b.jobs = step.Jobs - n - b.lostJobs
	b.balance += int64(n)
	return bank.Result{Measure: load.Measure{Ended: uint64(n)}, Commits: n, Amount: int64(n)}, nil
}

func (b *fakeBank) ReadTotals(context.Context) (bank.Totals, error) {
	return bank.Totals{Accounts: b.balance}, nil
}

// drainBank returns the numbers of commits that the workload reports.
func drainBank(t *testing.T, b *fakeBank) (reported []uint64, _ error) {
	c := &cell{Points: labels("drain-1"), tell: func(m message) error {
		if m.Measure != nil {
			reported = append(reported, m.Measure.Ended)
		}
		return nil
	}}
	err := measureBank(t.Context(), c, b)
	return reported, err
}

func TestBankWithWrongContentsGetsNoResult(t *testing.T) {
	for want, b := range map[string]*fakeBank{
		"expected the totals": {speed: 10, balance: -1},
		"jobs in the queue":   {speed: 10, lostJobs: 1},
	} {
		reported, err := drainBank(t, b)
		require.ErrorContains(t, err, want)
		require.Empty(t, reported)
	}
}

func TestBankQueueDoesNotLimitTheRate(t *testing.T) {
	reported, err := drainBank(t, &fakeBank{speed: 100_000})
	require.NoError(t, err)
	require.Equal(t, []uint64{100_000}, reported)
}

func TestBankComparesInvoicesWithTheHotRowOfPostgres(t *testing.T) {
	s := Settings{transactions: true, Baseline: "old", Scale: 1}
	points := map[string][]report.Point{}
	for _, c := range s.plan(s.measured(append(systems(), &fakeBank{})), 0) {
		points[c.System] = c.Points
	}
	with := func(last string) []report.Point {
		return labels("order-64", "tpcb-8", "tpcb-64", "drain-1", "drain-8", last)
	}
	require.Equal(t, map[string][]report.Point{
		onDisk: with("invoice-64"), baselineOf(onDisk): with("invoice-64"), postgres: with("hot-row-64"),
	}, points)
}
