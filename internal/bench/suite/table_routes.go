package suite

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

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

func routedSteps() []routedStep {
	var all []routedStep
	for _, step := range readSteps {
		all = append(all, byHandle(step))
	}
	return append(all, queryInTx, countInTx, countWithTTLs)
}

// addRoutes adds the calls of routedSteps to those of readSteps. It returns the steps that need no change of the
// table.
func (c *cell) addRoutes(
	ctx context.Context, table indexed.Routed, reads map[report.Point]readCall,
) (steps []report.Point, _ error) {
	handle, err := table.Handle(ctx)
	if err != nil {
		return nil, err
	}
	for step, read := range c.readerReads(handle) {
		reads[byHandle(step).point()] = read
	}
	orgs := c.orgs()
	reads[queryInTx.point()] = func(ctx context.Context) error {
		found, err := table.QueryInTx(ctx, rand.Int64N(orgs))
		return expect("a query result of", indexed.RowsPerOrg, int64(found), err)
	}
	reads[countInTx.point()] = func(ctx context.Context) error {
		found, err := table.CountInTx(ctx)
		return expect("a count of", orgs*indexed.RowsPerOrg, int64(found), err)
	}
	reads[countWithTTLs.point()] = reads[countStep]
	for _, r := range routedSteps() {
		if r != countWithTTLs {
			steps = append(steps, r.point())
		}
	}
	return steps, nil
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
