package suite

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/report"
	"github.com/ledgerkv/ledgerkv/internal/bench/workloads/chores"
)

const (
	choreKeys = 500_000
	// otherPause is how long the other client pauses after each put and get.
	otherPause = 5 * time.Millisecond
)

// choreTails is how long the other client goes on after a chore has returned. Compact returns before the history is
// removed.
var choreTails = map[string]time.Duration{chores.Nothing: 3 * time.Second, chores.Compact: 10 * time.Second}

func choresWorkload() workload {
	const about = "A store loads, deletes and compacts 500,000 keys. It loads, indexes, halves and drops a table of " +
		"100,000 rows, and ends a lease with 50,000 keys. Meanwhile another client puts and gets a key of its own " +
		"every 5 ms. The time is how long that client waits for both."
	return workload{
		Workload: describe("chores", "Another client beside large operations", about, report.ByLabel, report.Duration),
		kinds:    []load.Kind{load.Put, load.Get, load.Bulk}, shapes: embedded, points: labels(chores.All...),
		long: true, steps: measureChores,
	}
}

// choreTargets compare the other client's waits with those beside an ordinary load. The end of a lease is left out,
// because it is atomic.
func choreTargets(system string) (targets []report.Target) {
	of := func(chore string) report.Subject {
		return report.Subject{System: system, Workload: "chores", Point: report.Point{Label: chore}}
	}
	for _, chore := range []string{
		chores.DeletePrefix, chores.Compact, chores.LoadTable, chores.BuildIndex, chores.DeleteRows, chores.DropTable,
	} {
		wait := func(which string, f report.Figure) report.Target {
			return report.Target{Title: fmt.Sprintf("%s wait beside %q, against a load", which, chore),
				Of: of(chore), Against: of(chores.LoadKeys), Figure: f}
		}
		targets = append(targets, wait("median", report.Duration), wait("longest", "max_ms"))
	}
	return targets
}

// measureChores does all chores, since each needs the earlier ones, and reports those that the cell asks for. The
// sizes and the tails shrink with the scale.
func measureChores(ctx context.Context, c *cell, cluster load.Cluster) error {
	store, ok := cluster.(chores.Cluster)
	if !ok {
		return load.ErrUnsupported
	}
	ctx, cancel := context.WithTimeout(ctx, bulkTimeout)
	defer cancel()
	do, err := store.Chores(ctx, int(scaled(choreKeys, c.Scale)))
	if err != nil {
		return err
	}
	for _, chore := range chores.All {
		p := report.Point{Label: chore}
		if err := c.tell(message{Point: p, Doing: chore}); err != nil {
			return err
		}
		waits, err := waitsBeside(ctx, cluster, func() error {
			if err := do[chore](); err != nil {
				return err
			}
			clock := load.SystemClock()
			clock.Wait(ctx, clock.Now()+time.Duration(float64(choreTails[chore])*c.Scale))
			return ctx.Err()
		})
		if err != nil {
			return stepError{p, err}
		}
		if !slices.Contains(c.Points, p) {
			continue
		}
		if err := c.found(p, episodeMeasure(waits)); err != nil {
			return err
		}
	}
	return nil
}

// waitsBeside runs work while another client puts and gets its key, at least once. It returns how long each such pair
// of calls took.
func waitsBeside(ctx context.Context, cluster load.Cluster, work func() error) (waits []time.Duration, err error) {
	key := []byte("other")
	ended := make(chan error, 1)
	go func() { ended <- work() }()
	for {
		began := time.Now()
		_, err := cluster.Do(ctx, &load.Op{Kind: load.Put, Key: key, Value: key})
		if err == nil {
			_, err = cluster.Do(ctx, &load.Op{Kind: load.Get, Key: key})
		}
		if err != nil {
			return nil, errors.Join(fmt.Errorf("the other client: %w", err), <-ended)
		}
		waits = append(waits, time.Since(began))
		select {
		case err := <-ended:
			return waits, err
		case <-time.After(otherPause):
		}
	}
}
