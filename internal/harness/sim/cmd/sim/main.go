// Command sim simulates whole clusters under faults drawn from seeds, and reports whether a law was
// broken:
//
//	go run ./internal/harness/sim/cmd/sim -seed 7            one seed, with a readable trace
//	go run ./internal/harness/sim/cmd/sim -seeds 1..1000     many
//	go run ./internal/harness/sim/cmd/sim -for 10m -jobs 2   as many as there is time for, from a random one on
//
// It exits with status 1 when a seed breaks a law, after printing the smallest failing plan it
// found and the command that replays it.
package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"runtime/pprof"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/harness/sim"
)

func main() { os.Exit(run(os.Args[1:], os.Stdout, os.Stderr)) }

// options are the command line.
type options struct {
	seed      uint64
	seeds     string
	plan      string
	stories   string
	time      time.Duration
	jobs      int
	picture   string
	verbose   bool
	logs      bool
	tries     int
	reach     bool
	streams   bool
	damage    bool
	network   bool
	disks     bool
	clocks    bool
	cluster   bool
	deploy    bool
	stopAfter int
	rate      float64
	profile   string
}

func run(args []string, out, errs io.Writer) int {
	var o options
	flags := flag.NewFlagSet("sim", flag.ContinueOnError)
	flags.SetOutput(errs)
	flags.Uint64Var(&o.seed, "seed", 0, "replay one seed, with a readable trace")
	flags.StringVar(&o.seeds, "seeds", "", "run the seeds N..M")
	flags.StringVar(&o.plan, "plan", "", "replay a plan as a failure printed it")
	flags.StringVar(&o.stories, "stories", "",
		"run the plans of this file, as internal/harness/sim/testdata/stories.txt has them")
	flags.DurationVar(&o.time, "for", 0, "run seeds, from a random one on, for so long")
	flags.IntVar(&o.jobs, "jobs", 1, "how many seeds run at a time")
	flags.StringVar(&o.picture, "picture", "", "with -seed or -plan: write a timeline to this .html or .svg file")
	flags.BoolVar(&o.verbose, "v", false, "with -seed or -plan: show what the clients do, too")
	flags.BoolVar(&o.logs, "logs", false, "with -seed or -plan: show what the nodes log")
	flags.IntVar(&o.tries, "shrink", 200, "how many runs to spend on making a failing plan smaller")
	flags.BoolVar(&o.reach, "reached", false, "print how often each situation came about")
	flags.BoolVar(&o.streams, "streams", false, "with -seed, -seeds or -for: run only plans with streams")
	flags.BoolVar(&o.damage, "damage", false,
		"with -seed, -seeds or -for: run plans in which nodes repair damaged disks")
	flags.BoolVar(&o.network, "network", false,
		"with -seed, -seeds or -for: run plans with distant and slow links, in which operations have time limits")
	flags.BoolVar(&o.disks, "disks", false, "with -seed, -seeds or -for: run plans in which most or all disks are slow")
	flags.BoolVar(&o.clocks, "clocks", false, "with -seed, -seeds or -for: run plans in which one wall clock is wrong")
	flags.BoolVar(&o.cluster, "cluster", false,
		"with -seed, -seeds or -for: run plans that found clusters, and change their nodes and groups")
	flags.BoolVar(&o.deploy, "deploy", false,
		"like -cluster, with plans in which a deployer and an autoscaler run replicas that have identical options")
	flags.IntVar(&o.stopAfter, "failures", 1, "stop after so many failing seeds")
	flags.Float64Var(&o.rate, "rate", 0,
		"with -seed, -seeds or -for: about how many operations the clients begin in a second of virtual time; "+
			"0: what the seed says")
	flags.StringVar(&o.profile, "profile", "", "with -seeds or -for: write a CPU profile to this file")
	if flags.Parse(args) != nil {
		return 2
	}
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(1600) // a run is short and makes much garbage
	}
	runtime.MemProfileRate = 0 // the memory profile is never read
	o.cluster = o.cluster || o.deploy
	var err error
	switch {
	case o.cluster && (o.streams || o.damage || o.rate != 0 || o.plan+o.stories+o.picture != ""):
		err = errors.New("sim: -cluster and -deploy exclude -streams, -damage, -rate, -plan, -stories and -picture")
	case o.network && (o.cluster || o.streams || o.damage || o.rate != 0):
		err = errors.New("sim: -network excludes -cluster, -deploy, -streams, -damage and -rate")
	case o.clocks && (o.cluster || o.streams || o.damage || o.network):
		err = errors.New("sim: -clocks excludes -cluster, -deploy, -streams, -damage and -network")
	case o.disks && (o.cluster || o.streams || o.damage || o.network || o.clocks || o.rate != 0):
		err = errors.New("sim: -disks excludes -cluster, -deploy, -streams, -damage, -network, -clocks and -rate")
	case o.cluster && o.seed != 0:
		return replayCluster(&o, out)
	case o.plan != "":
		var p sim.Plan
		if p, err = sim.DecodePlan(o.plan); err == nil {
			return replay(p, &o, out, errs)
		}
	case o.stories != "":
		var all []sim.Regression
		if all, err = readRegressions(o.stories); err == nil {
			return runRegressions(all, out)
		}
	case o.seed != 0:
		return replay(o.planOf(o.seed), &o, out, errs)
	case o.seeds != "" || o.time > 0:
		var r seedRange
		if r, err = rangeOf(&o); err == nil {
			var stop func() error
			if stop, err = profile(o.profile); err == nil {
				status := runSeeds(r, &o, out)
				if err = stop(); err == nil {
					return status
				}
			}
		}
	default:
		err = fmt.Errorf("sim: expected -seed, -seeds, -plan, -stories or -for; see -help")
	}
	fmt.Fprintln(errs, err)
	return 2
}

// profile begins a CPU profile if there is a file for it; stop ends it.
func profile(name string) (stop func() error, err error) {
	if name == "" {
		return func() error { return nil }, nil
	}
	f, err := os.Create(name)
	if err != nil {
		return nil, err
	}
	if err := pprof.StartCPUProfile(f); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return func() error {
		pprof.StopCPUProfile()
		return f.Close()
	}, nil
}

// replay runs one plan and shows what happened.
func replay(p sim.Plan, o *options, out, errs io.Writer) int {
	keep := sim.RunOptions{Trace: true}
	if o.logs {
		keep.Logger = slog.New(slog.NewTextHandler(errs, &slog.HandlerOptions{Level: slog.LevelDebug}))
	}
	result := sim.Run(p, keep)
	if err := result.Trace.WriteText(out, o.verbose); err != nil {
		fmt.Fprintln(errs, err)
		return 2
	}
	if o.picture != "" {
		if err := writePicture(result.Trace, o.picture); err != nil {
			fmt.Fprintln(errs, err)
			return 2
		}
		fmt.Fprintf(out, "the timeline is in %s\n", o.picture)
	}
	if o.reach {
		fmt.Fprint(out, result.Reached.String())
	}
	fmt.Fprintf(out, "%d events in %v of virtual time, %d operations, trace %016x\n",
		result.Events, result.Virtual.Round(time.Millisecond), result.Operations, result.Hash)
	return verdict(result.Violation, out)
}

// verdict prints how a run has ended, and returns the exit status.
func verdict(violation error, out io.Writer) int {
	if violation == nil {
		fmt.Fprintln(out, "no law was broken")
		return 0
	}
	fmt.Fprintf(out, "BROKEN: %v\n", violation)
	return 1
}

func readRegressions(name string) ([]sim.Regression, error) {
	text, err := os.ReadFile(name)
	if err != nil {
		return nil, err
	}
	return sim.ReadRegressions(string(text))
}

// runRegressions runs regression plans, and stops at the first that fails.
func runRegressions(all []sim.Regression, out io.Writer) int {
	for _, s := range all {
		if result := sim.Run(s.Plan, sim.RunOptions{}); result.Violation != nil {
			fmt.Fprintf(out,
				"%s\nseed %d: BROKEN: %v\nreplay it by\n  go run ./internal/harness/sim/cmd/sim -plan %s\n",
				s.Says, s.Plan.Seed, result.Violation, s.Plan.Encode())
			return 1
		}
	}
	fmt.Fprintf(out, "%d plans, none of them broke a law\n", len(all))
	return 0
}

func writePicture(t *sim.Trace, name string) error {
	f, err := os.Create(name)
	if err != nil {
		return err
	}
	if strings.EqualFold(filepath.Ext(name), ".svg") {
		err = t.WriteSVG(f)
	} else {
		err = t.WriteHTML(f)
	}
	if cerr := f.Close(); err == nil {
		err = cerr
	}
	return err
}
