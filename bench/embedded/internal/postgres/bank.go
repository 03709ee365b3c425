package postgres

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/workloads/bank"
)

var _ bank.Bank = (*cluster)(nil)

// The statements of the transactions. pgx prepares each on its first use in a connection.
const (
	creditAccount = "UPDATE accounts SET balance = balance + $2 WHERE id = $1"
	creditTeller  = "UPDATE tellers SET balance = balance + $2 WHERE id = $1"
	creditBranch  = "UPDATE branches SET balance = balance + $2 WHERE id = $1"
	readAccount   = "SELECT balance FROM accounts WHERE id = $1"
	insertHistory = "INSERT INTO history VALUES ($1, $2, $3, $4, CURRENT_TIMESTAMP)"
	insertJob     = "INSERT INTO jobs (account, amount) VALUES ($1, $2)"
	takeJob       = "DELETE FROM jobs WHERE id = (SELECT id FROM jobs ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED) " +
		"RETURNING account, amount"
)

// execute runs each statement in a transaction of its own.
func (c *cluster) execute(ctx context.Context, statements ...string) error {
	for _, s := range statements {
		if _, err := c.primary().Exec(ctx, s); err != nil {
			return fmt.Errorf("postgres: %s: %w", s, err)
		}
	}
	return nil
}

// LoadBank implements bank.Bank.
func (c *cluster) LoadBank(ctx context.Context, size bank.Size) error {
	balances := func(name string, perBranch, fillerBytes int) string {
		return fmt.Sprintf(`
			CREATE TABLE %[1]s AS SELECT id, id / %[2]d AS branch, 0 AS balance, repeat(' ', %[3]d) AS filler
				FROM generate_series(0, %[4]d) id;
			ALTER TABLE %[1]s ADD PRIMARY KEY (id)`, name, perBranch, fillerBytes, size.Branches*perBranch-1)
	}
	err := c.execute(ctx,
		balances("accounts", size.AccountsPerBranch, bank.FillerBytes),
		balances("tellers", bank.TellersPerBranch, 0),
		balances("branches", 1, 0),
		"CREATE TABLE history (account int, teller int, branch int, amount int, time timestamp)",
		"CREATE TABLE jobs (id bigserial PRIMARY KEY, account int, amount int)",
		"VACUUM ANALYZE accounts, tellers, branches",
		"CHECKPOINT",
		// The first change of a page after a checkpoint logs the whole page, which would dominate a short window.
		// A page holds about 60 accounts.
		"UPDATE accounts SET balance = 0 WHERE id % 50 = 0",
	)
	if err != nil {
		return err
	}
	return c.findProcesses(ctx)
}

// PrepareStep implements bank.Bank.
func (c *cluster) PrepareStep(ctx context.Context, step bank.Step) error {
	if step.Kind == bank.Invoice {
		return load.ErrUnsupported // With READ COMMITTED, callers would choose the same number.
	}
	if err := c.execute(ctx, "VACUUM tellers, branches", "TRUNCATE jobs"); err != nil {
		return err
	}
	jobs := pgx.CopyFromSlice(step.Jobs, func(int) ([]any, error) {
		p := step.Size.NewPayment()
		return []any{p.Account, p.Amount}, nil
	})
	if _, err := c.primary().CopyFrom(ctx, pgx.Identifier{"jobs"}, []string{"account", "amount"}, jobs); err != nil {
		return err
	}
	if err := c.execute(ctx, "ANALYZE jobs"); err != nil {
		return err
	}
	for len(c.callers) < step.Callers {
		conn, err := c.connect(ctx, c.ports.First)
		if err != nil {
			return err
		}
		c.callers = append(c.callers, conn)
	}
	return c.findProcesses(ctx)
}

// RunStep implements bank.Bank.
func (c *cluster) RunStep(ctx context.Context, step bank.Step) (bank.Result, error) {
	var tally bank.Tally
	m, err := step.Measure(ctx, c.pids, func(ctx context.Context, caller int) error {
		var p bank.Payment
		err := pgx.BeginFunc(ctx, c.callers[caller], func(tx pgx.Tx) (err error) {
			if step.Kind == bank.Drain {
				p, err = drain(ctx, tx)
				return err
			}
			p = step.Size.NewPayment()
			return pay(ctx, tx, step.Kind, p)
		})
		if err == nil {
			tally.Add(p)
		}
		return err
	})
	m.Usage.Peak = nil // The sum counts the shared buffers once for each process.
	return tally.Result(m), err
}

func pay(ctx context.Context, tx pgx.Tx, kind load.Kind, p bank.Payment) error {
	if _, err := tx.Exec(ctx, creditAccount, p.Account, p.Amount); err != nil {
		return err
	}
	var balance int
	if err := tx.QueryRow(ctx, readAccount, p.Account).Scan(&balance); err != nil {
		return err
	}
	switch kind {
	case bank.TPCB:
		if _, err := tx.Exec(ctx, creditTeller, p.Teller, p.Amount); err != nil {
			return err
		}
		if _, err := tx.Exec(ctx, creditBranch, p.Branch, p.Amount); err != nil {
			return err
		}
	case bank.Order:
		if _, err := tx.Exec(ctx, insertJob, p.Account, p.Amount); err != nil {
			return err
		}
	}
	_, err := tx.Exec(ctx, insertHistory, p.Account, p.Teller, p.Branch, p.Amount)
	return err
}

func drain(ctx context.Context, tx pgx.Tx) (p bank.Payment, err error) {
	if err := tx.QueryRow(ctx, takeJob).Scan(&p.Account, &p.Amount); err != nil {
		return p, err
	}
	_, err = tx.Exec(ctx, creditAccount, p.Account, p.Amount)
	return p, err
}

// CountJobs implements bank.Bank.
func (c *cluster) CountJobs(ctx context.Context, _ bank.Step) (jobs int, err error) {
	err = c.primary().QueryRow(ctx, "SELECT count(*) FROM jobs").Scan(&jobs)
	return jobs, err
}

// ReadTotals implements bank.Bank.
func (c *cluster) ReadTotals(ctx context.Context) (t bank.Totals, err error) {
	const query = `SELECT (SELECT sum(balance) FROM accounts), (SELECT sum(balance) FROM tellers),
		(SELECT sum(balance) FROM branches), (SELECT count(*) FROM history)`
	err = c.primary().QueryRow(ctx, query).Scan(&t.Accounts, &t.Tellers, &t.Branches, &t.History)
	return t, err
}
