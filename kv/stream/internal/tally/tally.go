package tally

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// The values of model.JobRun.Outcome.
const (
	OK          = "ok"
	Failed      = "failed"
	Snoozed     = "snoozed"
	Interrupted = "interrupted"
)

const (
	// interval is the pause between reports, unless reportRuns are pending.
	interval   = time.Second
	reportRuns = 1024
	// maxPending limits the runs that are kept while the store doesn't answer.
	maxPending = 16 * reportRuns
	// sendTimeout limits a report, and closeTimeout all that are left at Close.
	sendTimeout  = 10 * time.Second
	closeTimeout = 250 * time.Millisecond
	// failurePause follows a report that has failed. A node that refuses one may refuse and log each.
	failurePause = 15 * time.Second
)

// Tally collects runs, and reports them in the background. It has no goroutine or timer while no job ends. It is safe
// for concurrent use.
type Tally struct {
	db model.DB
	// of names the consumer, and has no runs.
	of     model.JobReport
	ctx    context.Context
	cancel context.CancelFunc
	// full has a token once reportRuns are pending. closing is closed by Close.
	full, closing chan struct{}
	sender        sync.WaitGroup

	mu              sync.Mutex
	pending         []model.JobRun
	sending, closed bool
}

// New returns a Tally, which the caller must close. Its reports have the values of ctx, but outlast it.
func New(ctx context.Context, db model.DB, of model.JobReport) *Tally {
	t := &Tally{db: db, of: of, full: make(chan struct{}, 1), closing: make(chan struct{})}
	t.ctx, t.cancel = context.WithCancel(context.WithoutCancel(ctx))
	return t
}

// Add counts an attempt at one or more jobs that has just ended. Of several jobs, due is the median. It does not block.
func (t *Tally) Add(outcome string, jobs int, due, began time.Time) {
	run := model.JobRun{Outcome: outcome, Jobs: jobs}
	run.Ran = time.Since(began) / time.Duration(jobs)
	run.Waited = max(began.Sub(due), 0) // due is by the clock of the store's leader.
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed || len(t.pending) >= maxPending {
		return
	}
	t.pending = append(t.pending, run)
	if len(t.pending) == reportRuns {
		select {
		case t.full <- struct{}{}:
		default:
		}
	}
	if !t.sending {
		t.sending = true
		t.sender.Go(t.send)
	}
}

// send reports runs until a pause has brought no new ones.
func (t *Tally) send() {
	for runs := t.take(); len(runs) > 0; runs = t.take() {
		pause, full := interval, t.full
		if t.report(runs) != nil {
			pause, full = failurePause, nil
		}
		select {
		case <-time.After(pause):
		case <-full:
		case <-t.closing:
		}
	}
}

func (t *Tally) take() []model.JobRun {
	t.mu.Lock()
	defer t.mu.Unlock()
	runs := t.pending
	t.pending = nil
	t.sending = len(runs) > 0
	return runs
}

func (t *Tally) report(runs []model.JobRun) error {
	ctx, cancel := context.WithTimeout(t.ctx, sendTimeout)
	defer cancel()
	report := t.of
	for report.Runs = range slices.Chunk(runs, reportRuns) {
		if err := t.db.ReportJobs(ctx, report); err != nil {
			return err
		}
	}
	return nil
}

// Close reports the pending runs, and waits for that for a short time.
func (t *Tally) Close() {
	t.mu.Lock()
	t.closed = true
	t.mu.Unlock()
	close(t.closing)
	defer t.cancel()
	defer time.AfterFunc(closeTimeout, t.cancel).Stop()
	t.sender.Wait()
}
