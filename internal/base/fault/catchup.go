package fault

import (
	"context"
	"errors"
	"fmt"
)

// ErrCatchingUp is wrapped by the errors of a replica that will serve again once it has fetched the log.
var ErrCatchingUp = errors.New("the replica is catching up")

// NewReplicaError refuses a read of a replica whose state is older than its membership. It wraps node.ErrNotReady,
// whose own text is about a restart.
type NewReplicaError struct{ NotReady error }

// Error names the cause and the next step.
func (NewReplicaError) Error() string {
	return "node: this replica is not ready: it is new, and has yet to receive the group's data from a leader; " +
		"ask another node, or start the missing ones"
}

// Unwrap returns e.NotReady.
func (e NewReplicaError) Unwrap() error { return e.NotReady }

// Progress is wrapped by the error of a replica that is copying its data, and says how far that has come.
type Progress struct {
	// Step is a phrase such as "receiving a snapshot".
	Step string
	// Done and Total are bytes. Total is 0 if it is unknown.
	Done, Total uint64
}

// Error describes the progress.
func (p *Progress) Error() string { return p.Step + ", " + Amount(p.Done, p.Total) }

// Amount describes a number of bytes, out of a total unless that is 0.
func Amount(done, total uint64) string {
	const mebibyte = 1 << 20
	if total == 0 {
		return fmt.Sprintf("%.1f MiB so far", float64(done)/mebibyte)
	}
	return fmt.Sprintf("%.1f of %.1f MiB", float64(done)/mebibyte, float64(total)/mebibyte)
}

type progressKey struct{}

// WithProgress returns a context with which a backup calls report while it waits for a snapshot to be written.
// The calls are made by the goroutine that waits.
func WithProgress(ctx context.Context, report func(*Progress)) context.Context {
	return context.WithValue(ctx, progressKey{}, report)
}

// ReportProgress calls the function that was passed to WithProgress, if any.
func ReportProgress(ctx context.Context, p *Progress) {
	if report, ok := ctx.Value(progressKey{}).(func(*Progress)); ok {
		report(p)
	}
}
