package suite

import (
	"errors"
	"flag"
	"fmt"
	"os/exec"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/workloads/indexed"
)

// Settings select what is measured and how. Define creates them from flags.
type Settings struct {
	// Systems, Workloads and Shapes select by name. If empty, they select all, except for long
	// workloads.
	Systems, Workloads []string
	Shapes             []load.Shape
	// Workers and Rates replace the points of workloads that vary the number of callers or the rate.
	Workers []int
	Rates   []float64
	// Window and WarmUp are those of each point, Runs the number of rounds.
	Window, WarmUp time.Duration
	Runs           int
	// Repeats is how often an episode, such as a failover, is repeated in a round.
	Repeats int
	// Scale multiplies the sizes of stores and logs.
	Scale float64
	// Profiles is a directory for profiles of the measuring processes. If it is empty, none are
	// written.
	Profiles string
	// Quick selects a subset that takes less than five minutes. Full selects everything.
	Quick, Full bool
	// Streams chooses what the targets of streams compare, by default in the first shape of each.
	Streams bool
	// Backups does the same for the targets of backups, by default on Pebble.
	Backups bool
	// Headline chooses the short comparison with other stores, and also writes Out.md and Out.svg.
	Headline bool
	// Baseline is the path of the benchmark program of another commit, whose engines are measured too.
	Baseline string
	// Budget limits the duration of the run. 0 means no limit.
	Budget time.Duration
	// Audit also counts flushes by tracing system calls, in separate runs at the end.
	Audit bool
	// Dir holds the data during the run, and is created if necessary. Default: the system's
	// temporary directory.
	Dir string
	// Out is the name of the reports, without .json and .html. From shows a report that was saved
	// before instead of measuring.
	Out, From string
	// Procs is GOMAXPROCS of each measured process.
	Procs int
	Seed  uint64
	// Running measures an existing cluster (load.Running).
	Running bool
	// List prints the available choices.
	List bool

	// steady gives the heavy writes of Headline and speed a window in which they reach their steady state.
	steady bool
	// queues is like Streams, for the targets of workers.
	queues bool
	// speed does the same for the targets of writes, delay, contention, large values and a large store.
	speed bool
	// tables does the same for the targets of indexed tables, an idle worker and many stores.
	tables bool
	// rows, stores and period size those workloads. 0 selects the default for Scale.
	rows, stores uint64
	period       time.Duration
	// transactions selects the comparison of tables and jobs with PostgreSQL, by default on Pebble.
	transactions bool
	// groups replaces the points of workloads that vary the number of groups.
	groups []int
	// delay is added to every round trip between two nodes. Systems that don't support it are skipped.
	delay time.Duration
	// history is how long LedgerKV keeps old versions. 0 leaves it to the workload.
	history time.Duration
	command []string
}

// words is a flag that holds a list of words.
type words struct{ at *[]string }

func (w words) String() string {
	if w.at == nil {
		return ""
	}
	return strings.Join(*w.at, ",")
}

func (w words) Set(s string) error {
	*w.at = strings.FieldsFunc(s, func(r rune) bool { return r == ',' || r == ' ' })
	return nil
}

// numbers is a flag that holds a list of numbers.
type numbers[T int | float64] struct{ at *[]T }

func (n numbers[T]) String() string {
	if n.at == nil {
		return ""
	}
	return strings.Trim(fmt.Sprint(*n.at), "[]")
}

func (n numbers[T]) Set(s string) error {
	*n.at = nil
	for _, word := range strings.Split(s, ",") {
		f, err := strconv.ParseFloat(strings.TrimSpace(word), 64)
		if err != nil || f <= 0 || f != float64(T(f)) {
			return fmt.Errorf("expected numbers above 0 with commas between them, got %q", word)
		}
		*n.at = append(*n.at, T(f))
	}
	return nil
}

// Define defines the flags and returns the settings that they will be parsed into. If running is
// set, only an existing cluster is measured, and flags that don't apply to it are omitted.
func Define(flags *flag.FlagSet, running bool) *Settings {
	s := &Settings{
		Window: 5 * time.Second, WarmUp: 2 * time.Second, Runs: 3, Repeats: 3, Scale: 1,
		Procs: max(4, runtime.NumCPU()), Out: "bench-report", Running: running,
	}
	flags.Var(words{&s.Workloads}, "workloads", "comma-separated `names` of workloads; -list shows them")
	flags.Var(numbers[int]{&s.Workers}, "workers", "`numbers` of concurrent callers (default depends on the workload)")
	flags.Var(numbers[float64]{&s.Rates}, "rates",
		"`rates` per second for open-loop workloads, which schedule requests at a fixed rate\n"+
			"instead of waiting for each response (default depends on the workload)")
	flags.DurationVar(&s.Window, "window", s.Window, "how long to measure each load level")
	flags.DurationVar(&s.WarmUp, "warm-up", s.WarmUp, "how long to run each load level before measuring")
	flags.IntVar(&s.Runs, "runs", s.Runs, "`number` of rounds; the report shows medians")
	flags.StringVar(&s.Profiles, "profiles", "", "`directory` for CPU and allocation profiles of each load level")
	flags.Float64Var(&s.Scale, "scale", s.Scale, "`factor` for the sizes of stores and logs")
	flags.DurationVar(&s.Budget, "budget", 0, "stop after this long and report the results so far")
	flags.StringVar(&s.Out, "out", s.Out, "base `name` of the .json and .html reports")
	flags.StringVar(&s.From, "from", "", "read a saved report from this JSON `file` and show it, instead of measuring")
	flags.Uint64Var(&s.Seed, "seed", 1, "random seed")
	flags.BoolVar(&s.List, "list", false,
		"show the systems, workloads and shapes (a shape says where the nodes run and how they are called)")
	flags.BoolVar(&s.Quick, "quick", false, "run a sample of the workloads, with a default -budget of 4m30s")
	if running {
		return s
	}
	flags.Var(words{&s.Systems}, "systems", "`names` of systems")
	flags.Func("shapes", "`names` of shapes", func(text string) error {
		for _, name := range strings.Split(text, ",") {
			s.Shapes = append(s.Shapes, load.Shape(strings.TrimSpace(name)))
		}
		return nil
	})
	flags.Var(numbers[int]{&s.groups}, "groups", "`numbers` of groups, in the workloads that vary them")
	flags.BoolVar(&s.Full, "full", false, "include long workloads, such as a store of ten million keys")
	flags.BoolVar(&s.Streams, "streams", false, "measure only the comparisons of streams")
	flags.BoolVar(&s.Backups, "backups", false, "measure only the comparisons of backups")
	flags.BoolVar(&s.queues, "queues", false, "measure only the comparisons of work queues")
	flags.BoolVar(&s.speed, "speed", false, "measure only the comparisons of writes, delay, contention and size")
	flags.BoolVar(&s.tables, "tables", false, "measure only the comparisons of tables and of idle costs")
	flags.BoolVar(&s.transactions, "transactions", false, "measure only the comparisons with PostgreSQL")
	flags.Uint64Var(&s.rows, "rows", 0,
		"`number` of rows in the workloads indexed and first-use (default 1000000),\n"+
			"in indexed-reads, uncached-reads and follower-reads (200000), and in versioned-reads (20000)")
	flags.Uint64Var(&s.stores, "stores", 0, "`number` of stores in many-stores (default 1000) and placed-workers (100)")
	flags.DurationVar(&s.period, "period", 0,
		"time between a store's updates in many-stores, and the window of idle-worker, placed-idle\n"+
			"and placed-workers (default 1m)")
	flags.DurationVar(&s.delay, "delay", 0, "add this to every round trip between two nodes, at most 100ms")
	flags.DurationVar(&s.history, "history", 0, "how long LedgerKV keeps old versions (default depends on the run)")
	flags.BoolVar(&s.Headline, "headline", false, "run the headline comparison, and also write .md and .svg reports")
	flags.StringVar(&s.Baseline, "baseline", "", "also measure the engines in another commit's benchmark `program`")
	flags.BoolVar(&s.Audit, "audit", false, "also count each system's flushes with strace, in extra runs at the end")
	flags.IntVar(&s.Repeats, "repeats", s.Repeats, "`number` of repetitions per round for events such as a failover")
	flags.StringVar(&s.Dir, "dir", "",
		"`directory` on the device to be measured (default: the system's temporary directory)")
	flags.IntVar(&s.Procs, "procs", s.Procs, "GOMAXPROCS of the measured processes")
	return s
}

// finish derives the settings that depend on others, and reports every problem at once.
func (s *Settings) finish(flags map[string]bool, systems []load.System) error {
	if s.Quick {
		setUnless(flags["window"], &s.Window, time.Second)
		setUnless(flags["warm-up"], &s.WarmUp, 500*time.Millisecond)
		setUnless(flags["scale"], &s.Scale, 0.2)
		setUnless(flags["repeats"], &s.Repeats, 1)
		rounds := 1 // Two rounds of both engines would exceed the budget.
		if s.Running {
			rounds = 2
		}
		setUnless(flags["runs"], &s.Runs, rounds)
		setUnless(flags["budget"], &s.Budget, 4*time.Minute+30*time.Second)
	}
	if s.Backups {
		setUnless(flags["window"], &s.Window, 15*time.Second) // three backups of continuous archiving
		setUnless(flags["systems"], &s.Systems, []string{"ledgerkv-pebble"})
	}
	s.steady = (s.Headline || s.speed) && !flags["window"]
	if s.Headline || s.queues || s.speed || s.transactions {
		setUnless(flags["window"], &s.Window, 3*time.Second)
		setUnless(flags["warm-up"], &s.WarmUp, 500*time.Millisecond)
	}
	var faults []error
	fault := func(bad bool, format string, args ...any) {
		if bad {
			faults = append(faults, fmt.Errorf(format, args...))
		}
	}
	fault(s.Quick && s.Full, "-quick and -full exclude each other")
	fault(s.Streams && s.Backups, "-streams and -backups exclude each other")
	// Each of these flags selects its own workloads and windows, so it excludes the ones before it.
	selected := s.Quick || s.Streams || s.Backups
	narrowed := len(s.Shapes)+len(s.Workers)+len(s.Rates) > 0
	fault(s.Headline && (selected || narrowed),
		"-headline excludes -quick, -streams, -backups, -shapes, -workers and -rates")
	fault(s.Headline && len(s.groups) > 0, "-headline and -groups exclude each other")
	selected = selected || s.Headline
	fault(s.queues && selected, "-queues excludes -quick, -streams, -backups and -headline")
	selected = selected || s.queues
	fault(s.speed && selected, "-speed excludes -quick, -streams, -backups, -queues and -headline")
	selected = selected || s.speed
	fault(s.tables && selected, "-tables excludes -quick, -streams, -backups, -queues, -headline and -speed")
	selected = selected || s.tables
	fault(s.transactions && selected,
		"-transactions excludes -quick, -streams, -backups, -queues, -headline, -speed and -tables")
	fault(s.rows%indexed.RowsPerOrg != 0 || s.rows > 1e9,
		"-rows is %d, expected a multiple of %d, at most 1000000000", s.rows, indexed.RowsPerOrg)
	fault(s.stores > 16_000, "-stores is %d, expected at most 16000", s.stores)
	fault(s.period != 0 && s.period < 100*time.Millisecond, "-period is %v, expected at least 100ms", s.period)
	fault(s.delay < 0 || s.delay > 100*time.Millisecond, "-delay is %v, expected 0 to 100ms", s.delay)
	fault(s.history < 0, "-history is %v, expected at least 0", s.history)
	if s.Baseline != "" {
		var err error
		s.Baseline, err = exec.LookPath(s.Baseline)
		fault(err != nil, "-baseline: expected a benchmark program: %v", err)
	}
	fault(s.Window < 100*time.Millisecond, "-window is %v, expected at least 100ms", s.Window)
	fault(s.WarmUp < 0, "-warm-up is %v, expected at least 0", s.WarmUp)
	fault(s.Runs < 1, "-runs is %d, expected at least 1", s.Runs)
	fault(s.Repeats < 1, "-repeats is %d, expected at least 1", s.Repeats)
	fault(s.Scale <= 0 || s.Scale > 1, "-scale is %v, expected above 0 and at most 1", s.Scale)
	fault(s.Procs < 1, "-procs is %d, expected at least 1", s.Procs)
	fault(s.Budget < 0, "-budget is %v, expected at least 0", s.Budget)
	all := workloads()
	for _, name := range s.Workloads {
		fault(!slices.ContainsFunc(all, func(w workload) bool { return w.Name == name }),
			"there is no workload %q; -list shows them", name)
	}
	for _, name := range s.Systems {
		fault(!slices.ContainsFunc(systems, func(x load.System) bool { return x.Info().Name == name }),
			"there is no system %q; -list shows them", name)
	}
	for _, name := range s.Shapes {
		fault(!slices.Contains(load.Shapes, name), "there is no shape %q; -list shows them", name)
	}
	return errors.Join(faults...)
}

func setUnless[T any](given bool, at *T, v T) {
	if !given {
		*at = v
	}
}
