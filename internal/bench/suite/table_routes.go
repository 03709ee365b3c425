package suite

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/report"
	"github.com/ledgerkv/ledgerkv/internal/bench/workloads/indexed"
)

// routedStep is one of readSteps, done in a way that only an indexed.Routed has. Its peer is the plain step.
type routedStep struct {
	plain report.Point
	way   string
}

func (r routedStep) point() report.Point { return report.Point{Label: r.plain.Label + "-" + r.way} }

var (
	queryInTx     = routedStep{queryStep, "tx"}
	countInTx     = routedStep{countStep, "tx"}
	countWithTTLs = routedStep{countStep, "ttl"}
)

func byHandle(step report.Point) routedStep { return routedStep{step, "handle"} }

// routedSteps returns the steps in the order of their measurement. The one that changes the table is the last.
func routedSteps() []routedStep {
	var all []routedStep
	for _, step := range readSteps {
		all = append(all, byHandle(step))
	}
	return append(all, queryInTx, countInTx, countWithTTLs)
}

// measureRoutes measures routedSteps on the loaded table. count is the call of countStep.
func (c *cell) measureRoutes(ctx context.Context, cluster load.Cluster, table indexed.Routed, count readCall) error {
	orgs := c.orgs()
	reads := map[routedStep]readCall{
		queryInTx: func(ctx context.Context) error {
			found, err := table.QueryInTx(ctx, rand.Int64N(orgs))
			return expect("a query result of", indexed.RowsPerOrg, int64(found), err)
		},
		countInTx: func(ctx context.Context) error {
			found, err := table.CountInTx(ctx)
			return expect("a count of", orgs*indexed.RowsPerOrg, int64(found), err)
		},
		countWithTTLs: count,
	}
	for step, read := range c.readerReads(table.Handle()) {
		reads[byHandle(step)] = read
	}
	for _, r := range routedSteps() {
		if r == countWithTTLs {
			if err := c.addTTLs(ctx, table); err != nil {
				return stepError{r.point(), err}
			}
			c.awaitRest(ctx, cluster)
		}
		if err := c.measureRead(ctx, r.point(), calls{indexed.Read, reads[r]}); err != nil {
			return err
		}
	}
	return nil
}

// addTTLs gives 1 row in 100 a TTL that outlasts the measurement.
func (c *cell) addTTLs(ctx context.Context, table indexed.Routed) error {
	orgs := c.orgs()
	var users []indexed.User
	for id := int64(0); id < orgs*indexed.RowsPerOrg; id += 100 {
		users = append(users, indexed.NewUser(id, orgs))
	}
	for batch := range slices.Chunk(users, 100) {
		if err := table.PutWithTTL(ctx, batch, 24*time.Hour); err != nil {
			return err
		}
	}
	return nil
}
