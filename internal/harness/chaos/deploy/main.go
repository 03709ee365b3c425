package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/harness/testproc"
)

// insideVariable is set for the copy of the program that runs in the namespaces.
const insideVariable = "LEDGERKV_DRILL_INSIDE"

// The limits of the flags. They bound a run's load and its use of addresses.
const (
	maxRounds = 100
	maxRate   = 2000
	// maxTTL is the longest DNS cache that a bootstrap outwaits.
	maxTTL = 30 * time.Second
)

type options struct {
	steps  []step
	rounds int
	// rate is the most requests per second of each workload, over all replicas.
	rate int
	// services are the executables of the service's versions.
	services []string
	dir      string
	json     bool
	// scenarios run instead of the steps, each on its own site, and parallel of them at once.
	scenarios []scenario
	parallel  int
	// guide is the executable of the guide's service.
	guide string
	// ttl is how long a host's resolver caches an answer.
	ttl time.Duration
}

func main() {
	if len(os.Args) > 1 && os.Args[1] == "recipes" {
		if err := runRecipes(os.Args[2:]); err != nil {
			fmt.Fprintln(os.Stderr, "deploy:", err)
			os.Exit(1)
		}
		return
	}
	o, err := parse(os.Args[1:])
	if errors.Is(err, flag.ErrHelp) {
		return
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "deploy:", err)
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // A second signal ends the program at once.
	if os.Getenv(insideVariable) != "" {
		err = runInside(ctx, o)
	} else {
		err = runOutside(ctx, o)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "deploy:", err)
		os.Exit(1)
	}
}

func parse(args []string) (options, error) {
	var o options
	var all []string
	for _, s := range steps {
		all = append(all, s.name)
	}
	flags := flag.NewFlagSet("deploy", flag.ContinueOnError)
	names := flags.String("steps", strings.Join(all, ","), "the steps of a round, in order")
	services := flags.String("service", "",
		"the executables of the service's versions, with commas; each deployment takes the next (default: it is built)")
	output := flags.String("o", "text", "the format of the report: text or json")
	flags.IntVar(&o.rounds, "rounds", 1, "how often to run the steps")
	flags.IntVar(&o.rate, "rate", 100, "the most requests per second of each workload; a scenario sends a fifth")
	selected := flags.String("scenarios", "", "run these instead of the steps: all, or some of "+scenarioNames())
	flags.IntVar(&o.parallel, "parallel", 3, "how many scenarios run at once")
	flags.DurationVar(&o.ttl, "ttl", maxTTL, "how long each host caches DNS answers in a scenario")
	flags.StringVar(&o.guide, "guide", "", "the absolute path of the guide's service (default: it is built)")
	flags.StringVar(&o.dir, "dir", "",
		"where to keep the replicas' directories and logs (default: a temporary directory, kept after a failure)")
	if err := flags.Parse(args); err != nil {
		return o, err
	}
	switch {
	case flags.NArg() > 0:
		return o, fmt.Errorf("expected only flags, found %q", flags.Arg(0))
	case *output != "text" && *output != "json":
		return o, fmt.Errorf("-o: expected text or json, found %q", *output)
	case o.rounds < 1 || o.rounds > maxRounds:
		return o, fmt.Errorf("-rounds: expected 1 to %d, found %d", maxRounds, o.rounds)
	case o.rate < 1 || o.rate > maxRate:
		return o, fmt.Errorf("-rate: expected 1 to %d, found %d", maxRate, o.rate)
	case o.parallel < 1:
		return o, fmt.Errorf("-parallel: expected at least 1, found %d", o.parallel)
	case o.ttl < 0 || o.ttl > maxTTL:
		return o, fmt.Errorf("-ttl: expected 0s to %v, found %v", maxTTL, o.ttl)
	case o.guide != "" && !filepath.IsAbs(o.guide):
		return o, fmt.Errorf("-guide: expected an absolute path, found %q", o.guide)
	}
	var err error
	o.scenarios, err = selectScenarios(*selected)
	if err != nil {
		return o, err
	}
	o.json = *output == "json"
	for name := range strings.SplitSeq(*names, ",") {
		i := slices.Index(all, name)
		if i < 0 {
			return o, fmt.Errorf("-steps: expected some of %s, found %q", strings.Join(all, ","), name)
		}
		o.steps = append(o.steps, steps[i])
	}
	for service := range strings.FieldsFuncSeq(*services, func(r rune) bool { return r == ',' }) {
		path, err := filepath.Abs(service)
		if err == nil {
			_, err = exec.LookPath(path)
		}
		if err != nil {
			return o, fmt.Errorf("-service: %w", err)
		}
		o.services = append(o.services, path)
	}
	return o, nil
}

// runOutside prepares the directory, and runs this program again in new namespaces.
func runOutside(ctx context.Context, o options) error {
	for _, tool := range [][2]string{{"ip", "iproute2"}, {"dnsmasq", "dnsmasq-base"}, {"nsenter", "util-linux"}} {
		if _, err := exec.LookPath(tool[0]); err != nil {
			return fmt.Errorf("%w; install Debian's package %s, and put /usr/sbin on the PATH", err, tool[1])
		}
	}
	dir, err := makeDir(o.dir)
	if err != nil {
		return err
	}
	// The service is built beside the directory, which should hold only what explains a failure.
	programs, err := os.MkdirTemp("", "deploy-service-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(programs)
	if len(o.services) == 0 {
		fmt.Fprintln(os.Stderr, "building the service")
		built, err := testproc.Orders.Build(ctx, programs)
		if err != nil {
			return errors.Join(err, os.Remove(dir))
		}
		o.services = []string{built}
	}
	if len(o.scenarios) > 0 && o.guide == "" {
		o.guide, err = testproc.Guide.Build(ctx, programs)
		if err != nil {
			return errors.Join(err, os.Remove(dir))
		}
	}
	if len(o.scenarios) > 0 {
		err = isolateScenarios(ctx, o, dir)
	} else {
		err = isolate(ctx, o, "-dir", dir)
	}
	if err != nil {
		if os.Remove(dir) == nil { // It was empty, so the drill has not started.
			return err
		}
		return fmt.Errorf("the drill has failed (%w); the logs are in %s", err, dir)
	}
	if o.dir != "" {
		return nil
	}
	return os.RemoveAll(dir)
}

// isolateScenarios runs each scenario in namespaces of its own, and continues after a failure.
func isolateScenarios(ctx context.Context, o options, dir string) error {
	errs := make([]error, len(o.scenarios))
	slots := make(chan struct{}, o.parallel)
	var runs sync.WaitGroup
	for i, next := range o.scenarios {
		slots <- struct{}{}
		if ctx.Err() != nil {
			errs[i] = context.Cause(ctx)
			break
		}
		runs.Go(func() {
			defer func() { <-slots }()
			own, err := makeDir(filepath.Join(dir, next.name))
			if err == nil {
				err = isolate(ctx, o, "-dir", own, "-guide", o.guide, "-scenarios", next.name)
			}
			if err != nil {
				errs[i] = fmt.Errorf("%s: %w", next.name, err)
			}
		})
	}
	runs.Wait()
	return errors.Join(errs...)
}

// isolate runs this program in new namespaces, with more flags.
func isolate(ctx context.Context, o options, flags ...string) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	args := slices.Concat(os.Args[1:], flags, []string{"-service", strings.Join(o.services, ",")})
	inside := exec.CommandContext(ctx, self, args...)
	inside.Env = append(os.Environ(), insideVariable+"=1")
	inside.Stdout = os.Stdout
	inside.Stderr = os.Stderr
	inside.Cancel = func() error { return inside.Process.Signal(syscall.SIGTERM) }
	inside.WaitDelay = 5 * time.Second
	if err := startIsolated(inside); err != nil {
		return err
	}
	return inside.Wait()
}

// makeDir returns the absolute path of an empty directory: the given one, or else a temporary one.
func makeDir(dir string) (string, error) {
	if dir == "" {
		return os.MkdirTemp("", "deploy-drill-")
	}
	if entries, err := os.ReadDir(dir); err == nil && len(entries) > 0 {
		return "", fmt.Errorf("-dir: expected an empty directory, or none: %s holds %s", dir, entries[0].Name())
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	return filepath.Abs(dir)
}
