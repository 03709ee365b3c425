package main

import (
	"fmt"
	"io"

	"github.com/ledgerkv/ledgerkv/internal/harness/sim"
	"github.com/ledgerkv/ledgerkv/internal/harness/sim/clusters"
)

// This file runs the plans of -cluster and -deploy.

func (o *options) clusterPlanOf(seed uint64) clusters.Plan {
	if o.deploy {
		return clusters.DrawDeployment(seed)
	}
	return clusters.Draw(seed)
}

// replayCluster runs one seed, shows what happened, and returns the exit status.
func replayCluster(o *options, out io.Writer) int {
	result := clusters.Run(o.clusterPlanOf(o.seed), clusters.RunOptions{Trace: out, Logs: o.logs})
	if o.reach {
		fmt.Fprint(out, result.Reached)
	}
	fmt.Fprintf(out, "%d events in %v of virtual time, %d writes, trace %016x\n",
		result.Events, result.Virtual, result.Writes, result.Hash)
	return verdict(result.Violation, out)
}

// putCluster adds a run.
func (t *tally) putCluster(seed uint64, r clusters.Outcome, out io.Writer) {
	t.put(seed, sim.Outcome{
		Violation: r.Violation, Hash: r.Hash, Events: r.Events, Virtual: r.Virtual, Operations: r.Writes,
	}, out)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.clusterReached.Merge(r.Reached)
}

// summarizeClusters prints the totals, and returns the exit status.
func (t *tally) summarizeClusters(o *options, out io.Writer) (status int) {
	if o.reach {
		fmt.Fprint(out, t.clusterReached)
	}
	fmt.Fprintf(out, "%d writes; all traces %016x\n", t.operations, t.hash)
	missing := t.clusterReached.Missing()
	mode := "-cluster"
	if o.deploy {
		missing = t.clusterReached.MissingInDeployments()
		mode = "-deploy"
	}
	if t.runs >= clusters.EnoughRuns && len(missing) > 0 {
		fmt.Fprintf(out, "never came about in %d runs: %q\n", t.runs, missing)
		status = 1
	}
	if len(t.failures) > 0 {
		fmt.Fprintf(out, "replay a seed by\n  go run ./internal/harness/sim/cmd/sim %s -logs -seed %d\n",
			mode, t.failures[0])
		status = 1
	}
	return status
}
