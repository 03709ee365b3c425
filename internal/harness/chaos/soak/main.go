package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/harness/testproc"
	"github.com/ledgerkv/ledgerkv/kv"
)

const (
	replicas = 3
	// samplesPerRun and linesPerRun result in a sample every 10 s and a line of progress every minute, in an hour.
	samplesPerRun = 360
	linesPerRun   = 60
)

var errInterrupted = errors.New("interrupted; the data was not checked")

// settings describe a run.
type settings struct {
	Engine   kv.EngineKind
	Duration time.Duration
	// Rate is the operations per second of all replicas together.
	Rate float64
	// Dir holds the replicas' directories and logs.
	Dir string
	// MemoryLimit is the most anonymous resident memory that a replica may have, in bytes.
	MemoryLimit uint64
}

func main() {
	serveIfReplica()
	s := settings{MemoryLimit: 256 << 20}
	engine := flag.String("engine", string(kv.BTree), "btree or pebble")
	parent := flag.String("dir", "", "`directory` for the data (default: the system's temporary directory)")
	flag.DurationVar(&s.Duration, "for", time.Hour, "how long the load runs, at least 1s")
	flag.Float64Var(&s.Rate, "rate", 8, "operations per second of all replicas together, from 1 to 1000")
	flag.Parse()
	s.Engine = kv.EngineKind(*engine)
	knownEngine := s.Engine == kv.BTree || s.Engine == kv.Pebble
	validRate := s.Rate >= 1 && s.Rate <= 1000
	if !knownEngine || !validRate || s.Duration < time.Second || flag.NArg() > 0 {
		flag.Usage()
		os.Exit(2)
	}
	if err := runIn(*parent, s); err != nil {
		fmt.Fprintf(os.Stderr, "soak on %s FAILED: %v\n", s.Engine, err)
		os.Exit(1)
	}
	fmt.Printf("soak on %s passed\n", s.Engine)
}

// runIn runs in a new directory below parent, and keeps that directory if the run finds a fault.
func runIn(parent string, s settings) (err error) {
	s.Dir, err = os.MkdirTemp(parent, "ledgerkv-soak-")
	if err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	err = run(ctx, s, os.Stdout)
	if err != nil && !errors.Is(err, errInterrupted) {
		return fmt.Errorf("%w\nthe replicas' data and logs are in %s", err, s.Dir)
	}
	return errors.Join(err, os.RemoveAll(s.Dir))
}

// run starts the replicas, measures them and checks their data. It prints a summary however it ends.
func run(interrupt context.Context, s settings, out io.Writer) error {
	ports, err := testproc.Reserve(replicas)
	if err != nil {
		return err
	}
	defer ports.Release()
	var c cluster
	for number := range c {
		c[number], err = startProcess(plan{settings: s, Number: number, FirstPort: ports.First})
		if err != nil {
			return err
		}
		defer c[number].Kill()
	}
	fmt.Fprintf(out, "soak on %s: %g operations a second for %v, in %s\n", s.Engine, s.Rate, s.Duration, s.Dir)

	ctx, fail := context.WithCancelCause(interrupt)
	var peaks [replicas]uint64
	var watcher sync.WaitGroup
	watcher.Go(func() { fail(c.watchMemory(ctx, s.MemoryLimit, &peaks)) })
	samples, err := c.measure(ctx, s, out)
	if err == nil {
		err = c.finish(ctx, out)
	}
	switch {
	case err != nil && interrupt.Err() != nil:
		err = errInterrupted
	case err == nil:
		err = context.Cause(ctx) // The watcher may have failed after the last request.
	}
	fail(nil)
	watcher.Wait()

	faults := summarize(out, samples, peaks)
	if err == nil && s.Duration < shortestJudged {
		fmt.Fprintf(out, "a run of less than %v is too short to judge whether the costs level off\n", shortestJudged)
		return nil
	}
	if err != nil {
		return err
	}
	return faults
}

// measure starts the load, and samples the replicas until the run's time is up. With an error, it returns the
// samples so far.
func (c *cluster) measure(ctx context.Context, s settings, out io.Writer) (samples []sample, err error) {
	for _, step := range []string{stepOpen, stepStart} {
		if _, err := c.ask(ctx, request{Step: step}); err != nil {
			return nil, err
		}
	}
	tick := time.NewTicker(max(s.Duration/samplesPerRun, 200*time.Millisecond))
	defer tick.Stop()
	began := time.Now()
	printed := 0
	for {
		now, err := c.sample(ctx, time.Since(began))
		if err != nil {
			return samples, err
		}
		samples = append(samples, now)
		if now.at-samples[printed].at >= max(s.Duration/linesPerRun, time.Second)*99/100 {
			fmt.Fprintf(out, "%s %s\n", s.Engine, progress(samples[printed:]))
			printed = len(samples) - 1
		}
		if now.at >= s.Duration {
			return samples, nil
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return samples, context.Cause(ctx)
		}
	}
}

// finish stops the load, and has every replica check all data and then close its store.
func (c *cluster) finish(ctx context.Context, out io.Writer) error {
	stopped, err := c.ask(ctx, request{Step: stepStop})
	if err != nil {
		return err
	}
	fmt.Fprintln(out, "checking the data")
	check := request{Step: stepCheck}
	for number, status := range stopped {
		check.Rounds[number] = status.Operations / operationsPerRound
	}
	if _, err := c.ask(ctx, check); err != nil {
		return err
	}
	fmt.Fprintln(out, "every replica has the expected data")
	_, err = c.ask(ctx, request{Step: stepClose})
	return err
}
