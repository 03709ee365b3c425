package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
)

// progressInterval is the time between the lines about a step that is still running.
const progressInterval = 10 * time.Second

// bootstrapWaitVariable sets the option BootstrapWait of the drill's service.
const bootstrapWaitVariable = "ORDERS_BOOTSTRAP_WAIT"

// runInside runs the drill in its namespaces. It stops no process, because they all end with this one.
func runInside(ctx context.Context, o options) error {
	nameserver := gateway
	if len(o.scenarios) > 0 {
		nameserver = "127.0.0.1" // each host's own resolver
	}
	network, err := newNetwork(o.dir, nameserver, o.ttl)
	if err != nil {
		return err
	}
	logFile, err := os.Create(filepath.Join(o.dir, "drill.log"))
	if err != nil {
		return err
	}
	defer logFile.Close()
	ctx, abort := context.WithCancelCause(ctx)
	s := &site{dir: o.dir, secret: newSecret(), meter: &meter{}, abort: abort, versions: o.services}
	s.schema = oldSchema
	s.env = map[string]string{bootstrapWaitVariable: "1s"} // A new site has no cluster to wait for.
	s.jobs = newJobs()
	s.log = log.New(logFile, "", log.Ltime|log.Lmicroseconds)
	s.balancer = &balancer{
		workloads: newWorkloads(s.jobs), interval: time.Second / time.Duration(o.rate), meter: s.meter, log: s.log,
	}
	if len(o.scenarios) > 0 {
		return runScenario(ctx, s, network, o)
	}
	var background sync.WaitGroup
	background.Go(func() { abort(network.serveNames(ctx, s.addresses)) })
	background.Go(func() { showProgress(ctx, s.meter) })

	var r report
	r.Steps, err = runRounds(ctx, s, o)
	if err != nil {
		r.Error = err.Error()
		s.log.Print(err)
	}
	abort(nil)
	background.Wait()
	return errors.Join(err, r.write(os.Stdout, o.json))
}

func showProgress(ctx context.Context, m *meter) {
	for clock.Sleep(ctx, progressInterval) == nil {
		if r := m.read(time.Now()); r.Duration >= progressInterval {
			fmt.Fprintf(os.Stderr, "%s: running for %s, %d writes acknowledged, %d failed\n",
				r.Step, seconds(r.Duration), r.Acknowledged, r.Failed)
		}
	}
}

// runRounds returns the results up to the first step that fails.
func runRounds(ctx context.Context, s *site, o options) (results []result, err error) {
	run := func(next step) error {
		s.log.Printf("step %s", next.name)
		s.meter.begin(next.name, time.Now())
		err := runStep(ctx, s, next)
		r := s.meter.read(time.Now())
		results = append(results, r)
		if ctx.Err() != nil {
			err = context.Cause(ctx)
		}
		if r.Failed > 0 && !next.fault {
			err = errors.Join(err, fmt.Errorf("%d requests to ready replicas failed, the first %w", r.Failed, r.firstFailure))
		}
		if err != nil {
			return fmt.Errorf("step %s: %w", next.name, err)
		}
		fmt.Fprintf(os.Stderr, "%s: passed in %s, longest pause %s\n", r.Step, seconds(r.Duration), seconds(r.Pause))
		return nil
	}
	err = run(scaleTo("bootstrap", voters))
	for i := 0; err == nil && i < o.rounds*len(o.steps); i++ {
		next := o.steps[i%len(o.steps)]
		if len(s.running) != next.replicas {
			err = run(scaleTo(fmt.Sprint("scale-to-", next.replicas), next.replicas))
		}
		if err == nil {
			err = run(next)
		}
	}
	return results, err
}

// runStep runs a step, waits until the cluster has settled, and checks each replica and the jobs.
func runStep(ctx context.Context, s *site, next step) error {
	if err := next.run(ctx, s); err != nil {
		return err
	}
	if _, err := s.awaitVoters(ctx); err != nil {
		return err
	}
	if err := s.awaitReady(ctx); err != nil {
		return err
	}
	errs := make([]error, len(s.running))
	var checks sync.WaitGroup
	for i, r := range s.running {
		checks.Go(func() { errs[i] = s.balancer.check(ctx, r) })
	}
	checks.Wait()
	if err := errors.Join(errs...); err != nil {
		return err
	}
	return s.jobs.afterStep(ctx, s, next.fault)
}
