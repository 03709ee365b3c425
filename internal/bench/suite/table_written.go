package suite

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/report"
	"github.com/ledgerkv/ledgerkv/internal/bench/workloads/indexed"
)

// The writer overwrites 1,000 random rows a second.
const (
	commitsPerSecond = 100
	rowsPerCommit    = 10
)

// In versionedReads, each of versionedRows gets oldVersions.
const (
	versionedRows = 20_000
	oldVersions   = 30
)

var (
	// writerStep is the writer without a reader.
	writerStep = report.Point{Label: "writer"}
	rangeSteps = []report.Point{pageStep, queryStep, indexPageStep}
	// rowSteps are the steps that return rows.
	rowSteps = slices.Concat([]report.Point{getStep, lookupStep}, rangeSteps)
)

func whileWritten(step report.Point) report.Point {
	return report.Point{Label: step.Label + "-written"}
}
func withVersions(step report.Point) report.Point {
	return report.Point{Label: step.Label + "-versions"}
}

// measureWhileWritten measures rowSteps beside a writer. The writer's work is spread over a system's goroutines, so
// its CPU time can't be told from the reader's. Each round measures the writer alone, and subtracts that cost.
func (c *cell) measureWhileWritten(ctx context.Context, table indexed.Readable, reads map[report.Point]readCall) error {
	return c.inRounds(func() error {
		commit := calls{load.Txn, func(ctx context.Context) error { return c.replaceSome(ctx, table) }}
		paced := c.oneCaller()
		paced.Rate = commitsPerSecond
		alone, err := c.measureCalls(ctx, writerStep, paced, commit)
		if err := cmp.Or(err, failure(writerStep, alone)); err != nil {
			return err
		}
		if err := c.foundStep(writerStep, alone); err != nil {
			return err
		}
		paced.Source = func(int) load.Source { return commit }
		for _, step := range rowSteps {
			p := whileWritten(step)
			var beside load.Measure
			written := make(chan error)
			go func() {
				var err error
				beside, err = load.Run(ctx, commit, paced)
				written <- cmp.Or(err, failure(p, beside))
			}()
			m, err := c.measureCalls(ctx, p, c.oneCaller(), calls{indexed.Read, reads[step]})
			if err := errors.Join(err, <-written); err != nil {
				return err
			}
			m.Usage.CPU = withoutWriter(m.Usage.CPU, alone, beside.Ended)
			if err := c.foundStep(p, m); err != nil {
				return err
			}
		}
		return nil
	})
}

// withoutWriter returns a window's CPU time less that of its commits, or nil if that is unknown.
func withoutWriter(cpu *time.Duration, alone load.Measure, commits uint64) *time.Duration {
	if cpu == nil || alone.Usage.CPU == nil {
		return nil
	}
	rest := *cpu - *alone.Usage.CPU*time.Duration(commits)/time.Duration(alone.Ended)
	if rest <= 0 {
		return nil
	}
	return &rest
}

// replaceSome overwrites random rows in one transaction.
func (c *cell) replaceSome(ctx context.Context, table indexed.Readable) error {
	orgs := c.orgs()
	users := make([]indexed.User, rowsPerCommit)
	for i := range users {
		users[i] = indexed.NewUser(rand.Int64N(orgs*indexed.RowsPerOrg), orgs)
		users[i].Created += rand.Int64N(1 << 20)
	}
	return table.ReplaceUsers(ctx, users)
}

func measureVersionedReads(ctx context.Context, c *cell, cluster load.Cluster) error {
	table, err := c.readableTable(ctx, cluster)
	if err != nil {
		return err
	}
	reads := c.readerReads(table.Reader())
	if err := c.measureRounds(ctx, rangeSteps, reads); err != nil {
		return err
	}
	if err := c.addVersions(ctx, table); err != nil {
		return stepError{withVersions(pageStep), err}
	}
	if err := c.reopenAndWarm(ctx, cluster, table); err != nil {
		return stepError{withVersions(pageStep), err}
	}
	reads = c.readerReads(table.Reader())
	var steps []report.Point
	for _, step := range rangeSteps {
		steps = append(steps, withVersions(step))
		reads[withVersions(step)] = reads[step]
	}
	return c.measureRounds(ctx, steps, reads)
}

// addVersions overwrites every row oldVersions times. The order is random, so that all files have all key ranges.
func (c *cell) addVersions(ctx context.Context, table indexed.Readable) error {
	orgs := c.orgs()
	users := make([]indexed.User, orgs*indexed.RowsPerOrg)
	for id := range users {
		users[id] = indexed.NewUser(int64(id), orgs)
	}
	for range oldVersions {
		for i := range users {
			users[i].Created++
		}
		rand.Shuffle(len(users), func(i, j int) { users[i], users[j] = users[j], users[i] })
		for batch := range slices.Chunk(users, rowsPerLoad) {
			if err := table.ReplaceUsers(ctx, batch); err != nil {
				return err
			}
		}
	}
	return nil
}
