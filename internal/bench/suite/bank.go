package suite

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/report"
	"github.com/ledgerkv/ledgerkv/internal/bench/workloads/bank"
)

// postgres is a system of bench/embedded.
const postgres = "postgres"

// The size of pgbench's tables at scale 10.
const (
	bankBranches      = 10
	accountsPerBranch = 100_000
)

// bankStep is a point of the workload "bank".
type bankStep struct {
	name, title       string
	kind              load.Kind
	branches, callers int
}

func (s bankStep) point() report.Point {
	return report.Point{Label: fmt.Sprint(s.name, "-", s.callers)}
}

var (
	hotRow    = bankStep{"hot-row", "TPC-B at scale 1", bank.TPCB, 1, 64}
	bankSteps = []bankStep{
		{"order", "rows and a job", bank.Order, bankBranches, 64},
		{"tpcb", "TPC-B at scale 10", bank.TPCB, bankBranches, 8},
		{"tpcb", "TPC-B at scale 10", bank.TPCB, bankBranches, 64},
		{"drain", "draining jobs", bank.Drain, bankBranches, 1},
		{"drain", "draining jobs", bank.Drain, bankBranches, 8},
		{"invoice", "insert after the last row", bank.Invoice, bankBranches, 64},
		hotRow,
	}
)

func bankWorkload() workload {
	const about = "Transactions on pgbench's tables with 1,000,000 accounts, and a queue. An operation is a commit. " +
		"A label ends with the number of callers, which LedgerKV spreads over all replicas, beginning with the leader."
	w := workload{
		Workload: describe("bank", "Tables and jobs, with callers on all replicas", about, report.ByLabel, report.Rate),
		kinds:    []load.Kind{bank.TPCB}, shapes: []load.Shape{load.ThreeProcesses}, long: true, steps: measureBank,
	}
	for _, s := range bankSteps {
		w.points = append(w.points, s.point())
	}
	return w
}

// bankTargets compare a system with PostgreSQL, and with its baseline.
func bankTargets(system string) (all []report.Target) {
	for _, other := range []string{postgres, baselineOf(system)} {
		for _, s := range bankSteps {
			if s == hotRow {
				continue
			}
			t := report.Target{
				Title:   fmt.Sprintf("%s, %v, against %s", s.title, report.Point{Workers: s.callers}, other),
				Figure:  report.Rate,
				Of:      report.Subject{System: system, Workload: "bank", Point: s.point()},
				Against: report.Subject{System: other, Workload: "bank", Point: s.point()},
			}
			if s.kind == bank.Invoice && other == postgres {
				// To number rows without gaps, a program on PostgreSQL locks one row that has the counter.
				t.Title += " with one hot row"
				t.Against.Point = hotRow.point()
			}
			all = append(all, t)
		}
	}
	return all
}

// bankRun is the workload "bank" in progress.
type bankRun struct {
	*cell
	bank  bank.Bank
	size  bank.Size
	steps int         // run so far
	want  bank.Totals // after their commits
}

// measureBank measures all steps on the same tables. It reports them only once it has found the balances correct.
func measureBank(ctx context.Context, c *cell, cluster load.Cluster) error {
	b, ok := cluster.(bank.Bank)
	if !ok {
		return load.ErrUnsupported
	}
	size := bank.Size{Branches: bankBranches, AccountsPerBranch: int(scaled(accountsPerBranch, c.Scale))}
	r := &bankRun{cell: c, bank: b, size: size}
	if err := b.LoadBank(ctx, size); err != nil {
		return fmt.Errorf("filling: %w", err)
	}
	r.rest(ctx, 30*c.WarmUp)
	measures := map[report.Point]load.Measure{}
	for _, s := range bankSteps {
		if !slices.Contains(c.Points, s.point()) {
			continue
		}
		m, err := r.measure(ctx, s)
		if errors.Is(err, load.ErrUnsupported) {
			continue
		}
		if err != nil {
			return stepError{s.point(), err}
		}
		measures[s.point()] = m
	}
	totals, err := b.ReadTotals(ctx)
	if err != nil {
		return err
	}
	if totals != r.want {
		return fmt.Errorf("expected the totals %+v after all steps, found %+v", r.want, totals)
	}
	for _, p := range c.Points {
		if m, ok := measures[p]; ok {
			err = errors.Join(err, c.found(p, m))
		}
	}
	return err
}

// rest waits for background work to end, up to a limit.
func (r *bankRun) rest(ctx context.Context, limit time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	r.awaitRest(ctx, r.bank)
}

// measure measures a point, and checks the number of jobs that it leaves.
func (r *bankRun) measure(ctx context.Context, s bankStep) (load.Measure, error) {
	step := bank.Step{Kind: s.kind, Size: r.size, Callers: s.callers, WarmUp: r.WarmUp, Window: r.Window, Device: r.Dir}
	step.Size.Branches = s.branches
	if r.Profiles != "" {
		step.Profile = r.profilePath(s.point())
	}
	if s.kind == bank.Drain {
		const jobsPerSecond = 2000 // for each worker, as a first guess
		step.Jobs = int((r.WarmUp + r.Window + time.Second).Seconds() * jobsPerSecond * float64(s.callers))
	}
	for {
		r.steps++
		step.Number = r.steps
		result, err := r.runStep(ctx, s.point(), step)
		m := result.Measure
		if err != nil {
			return m, err
		}
		r.want.Add(step.Kind, result)
		jobs, err := r.bank.CountJobs(ctx, step)
		ranDry := step.Kind == bank.Drain && jobs == 0
		switch {
		case err != nil:
			return m, err
		case !ranDry && (m.Ended == 0 || m.Failed > 0):
			return m, fmt.Errorf("%d transactions ended and %d failed: %s", m.Ended, m.Failed, m.FirstError)
		case jobs != step.JobsAfter(result):
			return m, fmt.Errorf("expected %d jobs in the queue, found %d", step.JobsAfter(result), jobs)
		case !ranDry:
			return m, nil
		}
		step.Jobs *= 4 // The length of the queue has limited the rate.
	}
}

// runStep prepares and runs a step, and counts its log entries.
func (r *bankRun) runStep(ctx context.Context, p report.Point, step bank.Step) (result bank.Result, err error) {
	ctx, cancel := context.WithTimeout(ctx, step.WarmUp+step.Window+stepTimeout)
	defer cancel()
	if err := r.tell(message{Point: p, Doing: p.Label}); err != nil {
		return result, err
	}
	if err := r.bank.PrepareStep(ctx, step); err != nil {
		return result, err
	}
	r.rest(ctx, 2*r.WarmUp)
	before := logEntries(r.bank)
	err = r.profile(p, "", func() (err error) {
		result, err = r.bank.RunStep(ctx, step)
		return err
	})
	if entries := logEntries(r.bank) - before; entries > 0 && result.Commits > 0 {
		perCommit := float64(entries) / float64(result.Commits)
		result.Measure.Values = map[string]float64{string(report.EntriesPerOp): perCommit}
	}
	return result, err
}
