package suite

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/report"
	"github.com/ledgerkv/ledgerkv/internal/bench/workloads/standby"
)

const (
	candidates = 3
	// renewalPeriod is at least the time between two renewals of any candidate's lease.
	renewalPeriod = 2 * time.Second
)

// standbys returns the workloads of a service with one active replica.
func standbys() []workload {
	takeover := workload{
		Workload: describe("standby", "Until a standby takes over",
			"Each of three processes has a node and a candidate. The active one, whose node leads, is killed, "+
				"stopped or cut off: the time until another candidate's function starts.",
			report.ByLabel, report.Duration),
		kinds: []load.Kind{standby.Campaign}, shapes: []load.Shape{load.ThreeProcesses},
		setup:    load.Setup{Shape: load.ThreeProcessesRemote}, // No node runs in the measuring process.
		points:   labels(string(load.Kill), string(load.Freeze), string(load.Partition)),
		operable: true, fresh: true, long: true, measure: measureTakeover,
	}
	idle := takeover
	idle.Workload = describe("standby-idle", "Idle cost of three candidates",
		"As `standby`, without a fault: the log entries and the processor time of all three processes.",
		report.ByLabel, report.CPUShare)
	idle.points = labels("no fault")
	idle.measure = measureIdleCandidates
	return []workload{takeover, idle}
}

// measureTakeover injects a fault into the active candidate's process. Each repetition has a new cluster, because
// after a takeover the active candidate may be on a follower, which is an easier case.
func measureTakeover(ctx context.Context, c *cell, p report.Point) (load.Measure, error) {
	fault := load.Fault(p.Label)
	// A relay accepts connections for a killed node, which hides the crash. So only a partition gets relays.
	c.work.setup.Partitions = fault == load.Partition
	random := rand.New(rand.NewPCG(c.Seed, 0))
	return c.repeat(ctx, p, func(ctx context.Context) (took time.Duration, err error) {
		err = c.withElection(ctx, func(e *election, _ load.Cluster) error {
			// After a fixed wait, the fault would always come equally long after a renewal.
			clock := load.SystemClock()
			clock.Wait(ctx, clock.Now()+time.Duration(random.Float64()*c.Scale*float64(renewalPeriod)))
			took, err = e.takeover(ctx, fault)
			return err
		})
		return took, err
	})
}

// measureIdleCandidates counts the log entries of a cluster that only runs an election.
func measureIdleCandidates(ctx context.Context, c *cell, _ report.Point) (m load.Measure, err error) {
	err = c.withElection(ctx, func(e *election, cluster load.Cluster) error {
		first, err := e.LastIndex(ctx)
		if err != nil {
			return err
		}
		began := time.Now()
		if m.Usage, err = load.Watch(ctx, cluster, c.Dir, 0, c.Window); err != nil {
			return err
		}
		last, err := e.LastIndex(ctx)
		if err != nil {
			return err
		}
		m.Window = c.Window
		m.Values = map[string]float64{string(report.EntriesPerMinute): float64(last-first) / time.Since(began).Minutes()}
		_, err = e.awaitActive(ctx, none) // Candidates that have failed would write nothing.
		return err
	})
	return m, err
}

// withElection starts a cluster and its candidates, and calls do after the warm-up.
func (c *cell) withElection(ctx context.Context, do func(*election, load.Cluster) error) (err error) {
	cluster, err := c.start(ctx, 1)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.stop(cluster)) }()
	campaigning, ok := cluster.(standby.Cluster)
	if !ok {
		return load.ErrUnsupported
	}
	e := &election{Cluster: campaigning}
	if err := e.begin(ctx); err != nil {
		return fmt.Errorf("starting the candidates: %w", err)
	}
	clock := load.SystemClock()
	clock.Wait(ctx, clock.Now()+c.WarmUp)
	return do(e, cluster)
}

// election follows the candidates of a cluster.
type election struct {
	standby.Cluster
	// terms are all that were seen, also those of killed processes, in the order in which they began.
	terms []term
}

// term is a standby.Term with its node.
type term struct {
	standby.Term
	node int
}

// none is no node.
const none = -1

// begin starts the candidates. The leader's goes first, so that the same process is active in every system.
func (e *election) begin(ctx context.Context) error {
	err := pollElection(ctx, "the leader's candidate is active", func(ctx context.Context) (bool, error) {
		leader, err := e.Leader(ctx)
		if err != nil {
			return false, nil // The nodes are electing one.
		}
		terms, err := e.Campaign(ctx, leader)
		return len(terms) > 0, err
	})
	if err == nil {
		_, err = e.awaitActive(ctx, none)
	}
	return err
}

// takeover injects a fault into the active node, and returns the time until another one is active. It then ends the
// fault, and waits until that node has caught up and only one is active.
func (e *election) takeover(ctx context.Context, fault load.Fault) (time.Duration, error) {
	old, err := e.awaitActive(ctx, none)
	if err != nil {
		return 0, err
	}
	broken := time.Now()
	if err := e.Break(ctx, old.node, fault); err != nil {
		return 0, err
	}
	next, err := e.awaitActive(ctx, old.node)
	if err := errors.Join(err, e.Mend(ctx, old.node)); err != nil {
		return 0, fmt.Errorf("after the fault: %w", err)
	}
	if err := e.CaughtUp(ctx, old.node); err != nil {
		return 0, err
	}
	if _, err := e.awaitActive(ctx, none); err != nil {
		return 0, fmt.Errorf("after the end of the fault: %w", err)
	}
	return next.Began.Sub(broken), nil
}

// awaitActive waits until exactly one candidate is active, apart from that of the broken node, and returns its term.
// It fails if the tokens don't rise.
func (e *election) awaitActive(ctx context.Context, broken int) (term, error) {
	var active []term
	err := pollElection(ctx, "exactly one candidate is active", func(ctx context.Context) (bool, error) {
		active = nil
		for node := range candidates {
			if node == broken {
				continue
			}
			terms, err := e.Campaign(ctx, node)
			if err != nil {
				return false, err
			}
			for _, t := range terms {
				e.record(term{t, node})
				if !t.Ended {
					active = append(active, term{t, node})
				}
			}
		}
		return len(active) == 1, checkTokens(e.terms)
	})
	if err != nil {
		return term{}, err
	}
	return active[0], nil
}

// record adds a term, unless it is known.
func (e *election) record(t term) {
	i, known := slices.BinarySearchFunc(e.terms, t, func(a, b term) int {
		return cmp.Or(a.Began.Compare(b.Began), cmp.Compare(a.node, b.node))
	})
	if !known {
		e.terms = slices.Insert(e.terms, i, t)
	}
}

// checkTokens returns errViolation if a token is lower than the previous one, or if two nodes have the same.
func checkTokens(terms []term) error {
	for i := 1; i < len(terms); i++ {
		last, next := terms[i-1], terms[i]
		if next.Token < last.Token || (next.Token == last.Token && next.node != last.node) {
			return fmt.Errorf("%w: expected rising tokens, but node %d got %d after node %d had got %d",
				errViolation, next.node, next.Token, last.node, last.Token)
		}
	}
	return nil
}

// pollElection waits until holds returns true or an error, for at most failoverLimit. The candidates record their own
// times, so the pauses are not part of any figure.
func pollElection(ctx context.Context, what string, holds func(context.Context) (bool, error)) error {
	ctx, cancel := context.WithTimeout(ctx, failoverLimit)
	defer cancel()
	clock := load.SystemClock()
	for ctx.Err() == nil {
		if ok, err := holds(ctx); ok || err != nil {
			return err
		}
		clock.Wait(ctx, clock.Now()+50*time.Millisecond)
	}
	return fmt.Errorf("waiting until %s: %w", what, ctx.Err())
}
