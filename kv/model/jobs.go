package model

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
)

// The limits of a JobReport.
const (
	maxJobRuns           = 4096
	maxConsumerNameBytes = 128
)

// JobReport tells a store's metrics about jobs that have ended. Package stream sends it; see [DB].
type JobReport struct {
	// Consumer is the name of the workers, the consumer or, if Periodic is set, the periodic job.
	Stream, Consumer string
	Periodic         bool
	// Runs has up to 4,096 elements.
	Runs []JobRun
}

// JobRun is an attempt at a job, or at each job of a batch.
type JobRun struct {
	// Outcome is "ok", "failed", "snoozed" or "interrupted".
	Outcome string
	// Jobs is the size of the batch, 1 to 16,384.
	Jobs int
	// Ran is how long a job took, and Waited how long it had been due at its start. Neither is negative.
	Ran, Waited time.Duration
}

// Validate returns an *InvalidError for the report's first problem, or nil.
func (r JobReport) Validate() error {
	const allowed = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-."
	malformed := func(field, format string, args ...any) error {
		return &InvalidError{Field: field, Err: ErrMalformed, Problem: fmt.Sprintf(format, args...)}
	}
	if r.Consumer == "" || len(r.Consumer) > maxConsumerNameBytes || strings.Trim(r.Consumer, allowed) != "" {
		return malformed("consumer", "expected a name of 1 to %d letters, digits, '_', '-' or '.', found %.200q",
			maxConsumerNameBytes, r.Consumer)
	}
	if len(r.Runs) > maxJobRuns {
		return malformed("runs", "expected at most %d, found %d", maxJobRuns, len(r.Runs))
	}
	for _, run := range r.Runs {
		switch {
		case !slices.Contains([]string{"ok", "failed", "snoozed", "interrupted"}, run.Outcome):
			return malformed("outcome", "expected ok, failed, snoozed or interrupted, found %.40q", run.Outcome)
		case run.Jobs < 1 || run.Jobs > kvlimit.MaxOps:
			return malformed("jobs", "expected 1 to %d, found %d", kvlimit.MaxOps, run.Jobs)
		case run.Ran < 0 || run.Waited < 0:
			return malformed("run", "expected times of 0 or more, found %v and %v", run.Ran, run.Waited)
		}
	}
	return ValidateStream(r.Stream)
}
