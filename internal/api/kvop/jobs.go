package kvop

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// The limits of a JobReport.
const (
	maxJobRuns           = 4096
	maxConsumerNameBytes = 128
)

// ValidateJobs returns an *InvalidError for the report's first problem, or nil.
func ValidateJobs(r model.JobReport) error {
	const allowed = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-."
	malformed := func(field, format string, args ...any) error {
		return &model.InvalidError{Field: field, Err: ErrMalformed, Problem: fmt.Sprintf(format, args...)}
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
	return model.ValidateStream(r.Stream)
}
