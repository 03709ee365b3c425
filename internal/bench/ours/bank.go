package ours

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/workloads/bank"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/stream"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

// balance is an account, a teller or a branch.
type balance struct {
	Branch, Balance int
	Filler          string
}

var (
	bankAccounts = table.New[int, balance]("accounts")
	tellers      = table.New[int, balance]("tellers")
	branches     = table.New[int, balance]("branches")
	history      = table.New[int64, bank.Payment]("history")
	invoices     = table.New[int64, bank.Payment]("invoices")
)

var _ bank.Bank = (*cluster)(nil)

// queueOf returns the name of the stream that has a step's jobs.
func queueOf(step bank.Step) string { return fmt.Sprint("jobs-", step.Number) }

// LoadBank implements bank.Bank.
func (c *cluster) LoadBank(ctx context.Context, size bank.Size) error {
	db := c.replica(0)
	if err := table.Prepare(ctx, db, bankAccounts, tellers, branches, history, invoices); err != nil {
		return err
	}
	fill := func(t *table.Table[int, balance], perBranch int, filler string) error {
		all := func(yield func(int, balance) bool) {
			for key := range size.Branches * perBranch {
				if !yield(key, balance{Branch: key / perBranch, Filler: filler}) {
					return
				}
			}
		}
		_, err := t.On(db).Load(ctx, all, table.BulkOptions{})
		return err
	}
	return errors.Join(
		fill(bankAccounts, size.AccountsPerBranch, strings.Repeat(" ", bank.FillerBytes)),
		fill(tellers, bank.TellersPerBranch, ""),
		fill(branches, 1, ""),
	)
}

// PrepareStep implements bank.Bank.
func (c *cluster) PrepareStep(ctx context.Context, step bank.Step) error {
	const jobsPerUpdate = 1000
	db := c.replica(0)
	if err := db.Stream(queueOf(step)).SetRetention(ctx, kv.Retention{RemoveConsumed: true}); err != nil {
		return err
	}
	jobs := stream.New[bank.Payment](queueOf(step))
	for left := step.Jobs; left > 0; left -= jobsPerUpdate {
		err := kv.Update(ctx, db, func(tx *kv.Tx) error {
			for range min(left, jobsPerUpdate) {
				jobs.Append(tx, step.Size.NewPayment())
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return c.leadHere(ctx) // A lone caller must be on the leader, even after an election.
}

// CountJobs implements bank.Bank.
func (c *cluster) CountJobs(ctx context.Context, step bank.Step) (int, error) {
	jobs, err := backlog(ctx, c.replica(0), queueOf(step))
	return int(jobs), err
}

// ReadTotals implements bank.Bank.
func (c *cluster) ReadTotals(ctx context.Context) (totals bank.Totals, err error) {
	db := c.replica(0)
	sums := map[*table.Table[int, balance]]*int64{
		bankAccounts: &totals.Accounts, tellers: &totals.Tellers, branches: &totals.Branches,
	}
	for t, sum := range sums {
		for b, err := range t.All(ctx, db) {
			if err != nil {
				return totals, err
			}
			*sum += int64(b.Balance)
		}
	}
	if totals.History, err = history.Query().Count(ctx, db); err != nil {
		return totals, err
	}
	totals.Invoices, err = invoices.Query().Count(ctx, db)
	return totals, err
}

// pay runs a replica's callers in a step that is not bank.Drain.
func pay(ctx context.Context, db kv.DB, s share) (bank.Result, error) {
	// pgbench's history has no key. Here each replica counts in its own range, which needs no coordination.
	var lastKey atomic.Int64
	lastKey.Store(int64(s.Replica)<<48 | int64(s.Number)<<32)
	jobs := stream.New[bank.Payment](queueOf(s.Step))
	var tally bank.Tally
	m, err := s.Measure(ctx, nil, func(ctx context.Context, _ int) error {
		ctx, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		p := s.Size.NewPayment()
		key := lastKey.Add(1)
		err := kv.Update(ctx, db, func(tx *kv.Tx) error {
			if err := book(tx, s.Kind, p, jobs); err != nil {
				return err
			}
			history.Put(tx, key, p)
			return nil
		})
		if err == nil {
			tally.Add(p)
		}
		return err
	})
	return tally.Result(m), err
}

// book makes a transaction's changes, except for the row in the history.
func book(tx *kv.Tx, kind load.Kind, p bank.Payment, jobs *stream.Typed[bank.Payment]) error {
	if err := credit(tx, bankAccounts, p.Account, p.Amount); err != nil {
		return err
	}
	if _, err := bankAccounts.Get(tx, p.Account); err != nil {
		return err
	}
	switch kind {
	case bank.TPCB:
		if err := credit(tx, tellers, p.Teller, p.Amount); err != nil {
			return err
		}
		return credit(tx, branches, p.Branch, p.Amount)
	case bank.Order:
		jobs.Append(tx, p)
	case bank.Invoice:
		last, err := invoices.Query().Reverse().FirstIn(tx)
		if err != nil && !errors.Is(err, kv.ErrNotFound) {
			return err
		}
		invoices.Put(tx, last.Key+1, p)
	}
	return nil
}

func credit(tx *kv.Tx, t *table.Table[int, balance], key, amount int) error {
	b, err := t.Get(tx, key)
	if err != nil {
		return err
	}
	b.Balance += amount
	t.Put(tx, key, b)
	return nil
}

// drain runs a replica's workers. Work calls its handlers itself, so the step's callers only wait for their outcomes.
func drain(ctx context.Context, db kv.DB, step bank.Step) (bank.Result, error) {
	working, stop := context.WithCancel(ctx)
	defer stop()
	var tally bank.Tally
	outcomes := make(chan error, step.Callers)
	handle := func(ctx context.Context, job stream.Job[bank.Payment]) error {
		p := job.Value
		err := job.Commit(ctx, func(tx *kv.Tx) error { return credit(tx, bankAccounts, p.Account, p.Amount) })
		if err == nil {
			tally.Add(p)
		}
		select {
		case outcomes <- err:
		case <-working.Done():
		}
		return err
	}
	stopped := make(chan error, 1)
	go func() {
		opts := stream.WorkOptions{Concurrency: step.Callers, Logger: slog.New(slog.DiscardHandler)}
		stopped <- stream.New[bank.Payment](queueOf(step)).Work(working, db, consumerName, opts, handle)
	}()
	m, err := step.Measure(ctx, nil, func(ctx context.Context, _ int) error {
		select {
		case err := <-outcomes:
			return err
		case <-ctx.Done():
			return ctx.Err()
		}
	})
	stop()
	if workErr := <-stopped; !errors.Is(workErr, context.Canceled) {
		err = errors.Join(err, workErr)
	}
	return tally.Result(m), err
}
