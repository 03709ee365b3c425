package monitor

import (
	"context"

	"github.com/ledgerkv/ledgerkv/internal/kvmachine"
)

// ConsumerSummary describes the stream consumers of a store.
type ConsumerSummary struct {
	// Count is their number. Failing counts those that have an error or are at a gap.
	Count, Failing uint64
	// MaxLag is the largest lag, in messages.
	MaxLag uint64
	// Truncated means that the other fields cover only the consumers within the limits of a scan.
	Truncated bool
}

// SummarizeConsumers reads a bounded part of what a machine has applied. It may wait for the disk.
// Package kv sets it, because this package knows nothing of keys.
var SummarizeConsumers func(*kvmachine.Machine) (ConsumerSummary, error)

// consumerScan is one call of SummarizeConsumers. The other fields are valid once done is closed.
type consumerScan struct {
	done    chan struct{}
	summary ConsumerSummary
	err     error
}

// scanConsumers starts a scan, or returns the one that is running, so that a stalled disk holds only
// one goroutine. It returns nil unless the replica is a store whose state is readable and current.
//
// The scan is not one of the monitor's jobs: a host closes its monitor before it hands over its
// leadership, which must not wait for the disk. Closing the machine ends the scan.
func (r *replica) scanConsumers() *consumerScan {
	g := r.group.Load().Group
	if SummarizeConsumers == nil || g == nil || !kvmachine.Runs(g) || g.KeepingUp() != nil {
		return nil
	}
	r.scanMu.Lock()
	defer r.scanMu.Unlock()
	if r.scan == nil || r.scan.finished() {
		scan := &consumerScan{done: make(chan struct{})}
		r.scan = scan
		go func() {
			defer close(scan.done)
			scan.summary, scan.err = SummarizeConsumers(kvmachine.Of(g))
		}()
	}
	return r.scan
}

func (s *consumerScan) finished() bool {
	select {
	case <-s.done:
		return true
	default:
		return false
	}
}

// await returns the result, or nil if s is nil, has failed or is still running when ctx ends.
func (s *consumerScan) await(ctx context.Context) *ConsumerSummary {
	if s == nil {
		return nil
	}
	select {
	case <-s.done:
	case <-ctx.Done():
	}
	if !s.finished() || s.err != nil {
		return nil
	}
	return &s.summary
}

// ofConsumers returns a family with a series for each store that was scanned. The others have none,
// because 0 would claim that all is well. Names are not labels: they are private and unbounded.
func ofConsumers(name, help string, value func(*ConsumerSummary) uint64) family {
	return metric(name, "group", help, func(at *scrape) {
		for i, summary := range at.consumers {
			if summary != nil {
				at.add(float64(value(summary)), at.statuses[i].Group.Name)
			}
		}
	})
}
