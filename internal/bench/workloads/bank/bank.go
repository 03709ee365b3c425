package bank

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
)

// The kinds of transactions. All but Drain change an account, read it again and insert a row into the history.
// A system that has a Bank lists TPCB.
const (
	// TPCB also changes a teller and a branch.
	TPCB load.Kind = "bank-tpcb"
	// Order also enqueues a job.
	Order load.Kind = "bank-order"
	// Invoice also reads the last invoice, and inserts one with the next number.
	Invoice load.Kind = "bank-invoice"
	// Drain finishes a job and changes its account.
	Drain load.Kind = "bank-drain"
)

// As in pgbench.
const (
	TellersPerBranch = 10
	FillerBytes      = 84 // of an account
	largestAmount    = 5000
)

// Size is the number of rows. The keys of each table count from 0.
type Size struct {
	Branches, AccountsPerBranch int
}

// Payment is the input of a transaction, and the content of a job, an invoice or a row of the history.
type Payment struct {
	Account, Teller, Branch, Amount int
	Time                            time.Time
}

// NewPayment chooses the rows independently of each other, as pgbench does.
func (s Size) NewPayment() Payment {
	return Payment{
		Account: rand.N(s.Branches * s.AccountsPerBranch),
		Teller:  rand.N(s.Branches * TellersPerBranch),
		Branch:  rand.N(s.Branches),
		Amount:  rand.N(2*largestAmount+1) - largestAmount,
		Time:    time.Now(),
	}
}

// Step is a period in which callers repeat one kind of transaction.
type Step struct {
	// Number is higher in each step on a cluster.
	Number int
	Kind   load.Kind
	// Size is the part of the tables that the step uses.
	Size Size
	// Jobs is the length of the queue before the step.
	Jobs           int
	Callers        int
	WarmUp, Window time.Duration
	// Device is as in load.Phase.
	Device string
	// Profile, if not empty, is the prefix of the paths to which other processes write their CPU profiles.
	Profile string
}

// Bank is a load.Cluster in the shape ThreeProcesses with the tables and a queue. Its methods are called from one
// goroutine.
type Bank interface {
	load.Cluster
	// LoadBank creates the tables. All balances are 0.
	LoadBank(ctx context.Context, size Size) error
	// PrepareStep replaces the queue with one of step.Jobs jobs. It fails with load.ErrUnsupported if the system lacks
	// the step's kind.
	PrepareStep(ctx context.Context, step Step) error
	// RunStep measures the prepared step. It blocks until all its transactions have ended.
	RunStep(ctx context.Context, step Step) (Result, error)
	// CountJobs returns the number of unfinished jobs after the step.
	CountJobs(ctx context.Context, step Step) (int, error)
	// ReadTotals reads all tables.
	ReadTotals(ctx context.Context) (Totals, error)
}

// Totals summarizes the tables.
type Totals struct {
	// Accounts, Tellers and Branches are sums of balances.
	Accounts, Tellers, Branches int64
	// History and Invoices are numbers of rows.
	History, Invoices int
}

// Add adds the changes that the commits of a step must have made.
func (t *Totals) Add(kind load.Kind, r Result) {
	t.Accounts += r.Amount
	if kind != Drain {
		t.History += r.Commits
	}
	switch kind {
	case TPCB:
		t.Tellers += r.Amount
		t.Branches += r.Amount
	case Invoice:
		t.Invoices += r.Commits
	}
}

// JobsAfter returns the number of jobs that the step must leave.
func (s Step) JobsAfter(r Result) int {
	switch s.Kind {
	case Order:
		return s.Jobs + r.Commits
	case Drain:
		return s.Jobs - r.Commits
	}
	return s.Jobs
}
