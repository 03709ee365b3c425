package suite

import (
	"bytes"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/ours"
	"github.com/ledgerkv/ledgerkv/internal/bench/report"
	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
)

// TestMain lets the test's program be started again for cells and nodes.
func TestMain(m *testing.M) {
	if served, status := ServeChild(systems()); served {
		os.Exit(status)
	}
	if !tier.Long {
		_ = flag.Set("test.parallel", "4") // a short cell mostly waits for its election
	}
	os.Exit(m.Run())
}

// systems are LedgerKV, one whose tokens don't rise, and one that can do nothing.
func systems() []load.System { return append(ours.Systems(), unfenced{}, incapable{}) }

// incapable is a system that promises puts and has none.
type incapable struct{}

func (incapable) Info() load.Info {
	return load.Info{Name: "incapable", Shapes: load.Shapes, Kinds: []load.Kind{load.Put}}
}

func (incapable) Start(_ context.Context, setup load.Setup) (load.Cluster, error) {
	if setup.Shape == load.OneNode {
		return nil, fmt.Errorf("no port is free")
	}
	return incapable{}, nil
}

func (incapable) Do(context.Context, *load.Op) (load.Done, error) {
	return load.Done{}, load.ErrUnsupported
}

func (incapable) Close() error { return nil }

// small measures a cell briefly in this process, and returns the results by point. On a busy
// machine a leader may be lost meanwhile, so that no operation completes in a short window. The
// cell is then measured again with a longer one.
func small(t *testing.T, w *workload, shape load.Shape, points []report.Point) map[report.Point]load.Measure {
	t.Helper()
	window := 25 * time.Millisecond
	if tier.Long || countsFlushes(w, shape) {
		window = 150 * time.Millisecond
	}
	for ; ; window *= 4 {
		found, problems := measureSmall(t, w, shape, points, window)
		if len(problems) == 0 {
			return found
		}
		require.Less(t, window, 10*time.Second, "%v", problems)
		t.Log(problems)
	}
}

func measureSmall(
	t *testing.T, w *workload, shape load.Shape, points []report.Point, window time.Duration,
) (found map[report.Point]load.Measure, problems []string) {
	t.Helper()
	found = map[report.Point]load.Measure{}
	c := cell{System: "ledgerkv", Workload: w.Name, Shape: shape, Points: points, Window: window,
		WarmUp: tier.Pick[time.Duration](5, 50) * time.Millisecond, Scale: tier.Pick(0.0002, 0.005), Repeats: 1,
		Seed: 1, Dir: t.TempDir()}
	c.tell = func(m message) error {
		require.False(t, m.Unsupported)
		if m.Problem != "" {
			problems = append(problems, m.Problem)
		}
		if m.Measure != nil {
			found[m.Point] = *m.Measure
			ended, callers := m.Measure.Ended, uint64(m.Point.Workers)
			switch {
			case m.Measure.Failed > ended:
				problems = append(problems, m.Measure.FirstError)
			case w.Shows == report.Duration, w.Shows == report.CPUShare: // These have no window of operations.
			case ended == 0:
				problems = append(problems, "no operation ended in the window")
			case ended <= callers && len(m.Measure.Latency) == 0:
				problems = append(problems, "only the operations of the warm-up ended in the window")
			case countsFlushes(w, shape) && ended <= 2*callers:
				problems = append(problems, "the writes that ended may have been flushed before the window")
			}
		}
		return nil
	}
	require.NoError(t, c.run(t.Context(), systems()))
	return found, problems
}

// TestEveryWorkload measures each workload for a moment, at its smallest points, in its first
// shape. The workloads of a full run are left to the long tier.
func TestEveryWorkload(t *testing.T) {
	t.Parallel()
	for _, w := range workloads() {
		if w.long && !tier.Long {
			continue
		}
		if w.Shows == report.StoreCPU { // The survey reports its steps instead of its point, and has its own test.
			continue
		}
		t.Run(w.Name, func(t *testing.T) {
			t.Parallel()
			points := w.points[:1]
			switch w.Axis {
			case report.ByGroups:
				points = groupsOf(w.points[0].Workers, 1, tier.Pick(3, 16))
			case report.ByRate:
				points = rates(200)
			case report.ByLabel:
				points = w.points
				if w.Name == "failover" && !tier.Long {
					points = points[:1] // each fault needs two seconds of full load
				}
			case report.ByWorkers:
				points = workers(2)
			case report.ByWatchers:
				points = watchers(2, 20)
				points[0].Workers = min(2, w.points[0].Workers)
			case report.BySize:
				points = sizes(200)
				points[0].Workers = min(2, w.points[0].Workers)
			}
			found := small(t, &w, w.shapes[0], points)
			require.Len(t, found, len(points))
			for p, m := range found {
				checkMeasure(t, &w, p, m)
			}
		})
	}
}

// checkMeasure checks what must be so on any machine.
func checkMeasure(t *testing.T, w *workload, p report.Point, m load.Measure) {
	t.Helper()
	switch w.Shows {
	case report.Duration:
		require.Positive(t, m.Values[string(report.Duration)])
		require.GreaterOrEqual(t, m.Values["max_ms"], m.Values[string(report.Duration)])
		return
	case report.CPUShare:
		require.NotNil(t, m.Usage.CPU)
		return
	}
	require.Positive(t, m.Ended, "%v", p)
	require.Positive(t, m.Items, "%v: operations that find nothing measure nothing", p)
	kinds := map[load.Kind]bool{}
	for kind, l := range m.Latency {
		kinds[kind] = true
		require.Positive(t, l.Count)
		require.Positive(t, l.P50)
	}
	if len(w.mix) == 1 {
		require.Equal(t, map[load.Kind]bool{w.mix[0].kind: true}, kinds)
	}
	if onlyWrites(w) {
		require.NotNil(t, m.Usage.Flushes)
		require.GreaterOrEqual(t, *m.Usage.Flushes, uint64(2), "a write is flushed by a quorum")
	}
}

// countsFlushes reports whether TestEveryWorkload checks the flushes of a cell.
func countsFlushes(w *workload, shape load.Shape) bool { return onlyWrites(w) && shape == w.shapes[0] }

// onlyWrites reports whether a workload is a closed loop of durable writes.
func onlyWrites(w *workload) bool {
	return w.Axis == report.ByWorkers && slices.ContainsFunc(w.mix, func(s share) bool {
		writes := []load.Kind{load.Put, load.IndexedPut, load.HandlePut, load.Txn, load.Append, load.Tail}
		return slices.Contains(writes, s.kind) && s.weight == 100
	})
}

// TestEveryShape puts and reads in each shape.
func TestEveryShape(t *testing.T) {
	t.Parallel()
	all := workloads()
	for _, name := range tier.Pick([]string{"mix-90-10"}, []string{"mix-90-10", "append"}) {
		w := all[slices.IndexFunc(all, func(w workload) bool { return w.Name == name })]
		for _, shape := range ownShapes {
			t.Run(fmt.Sprintf("%s/%s", name, shape), func(t *testing.T) {
				t.Parallel()
				for _, m := range small(t, &w, shape, workers(4)) {
					require.Positive(t, m.Ended)
				}
			})
		}
	}
	for _, name := range []string{"range-100", "txn-10", "log-sequential", "log-random", "log-tail"} {
		w := all[slices.IndexFunc(all, func(w workload) bool { return w.Name == name })]
		t.Run(name+"/remote", func(t *testing.T) {
			t.Parallel()
			for _, m := range small(t, &w, load.OneNodeRemote, workers(4)) {
				require.Positive(t, m.Items)
			}
		})
	}
}

// run is the whole program, with its arguments.
func run(t *testing.T, ctx context.Context, args ...string) (*report.Report, string, error) {
	t.Helper()
	out := filepath.Join(t.TempDir(), "report")
	flags := flag.NewFlagSet("bench", flag.ContinueOnError)
	settings := Define(flags, false)
	require.NoError(t, flags.Parse(append([]string{"-dir", t.TempDir(), "-out", out}, args...)))
	var text bytes.Buffer
	err := Run(ctx, settings, flags, systems(), &text)
	r, readErr := report.Read(out + ".json")
	if readErr != nil {
		return nil, text.String(), err
	}
	page, readErr := os.ReadFile(out + ".html")
	require.NoError(t, readErr)
	require.Contains(t, string(page), "</html>")
	return r, text.String(), err
}

func TestRunInterleavesSystemsAndRounds(t *testing.T) {
	t.Parallel()
	var r *report.Report
	var text string
	// Long enough for an election, which a busy machine may bring about.
	for window := tier.Pick[time.Duration](100, 200) * time.Millisecond; window < 15*time.Second; window *= 4 {
		var err error
		r, text, err = run(t, t.Context(), "-window", window.String(), "-warm-up", "20ms",
			"-scale", tier.Pick("0.001", "0.01"),
			"-workloads", "put", "-workers", "1", "-shapes", "three-nodes,one-node", "-runs", "2")
		require.NoError(t, err, text)
		if len(r.Problems) == 2 {
			break
		}
	}
	require.Len(t, r.Limits, 2)
	for _, system := range []string{"ledgerkv", "ledgerkv-pebble"} {
		for _, shape := range []load.Shape{load.ThreeNodes, load.OneNode} {
			x := r.Find(system, "put", shape, report.Point{Workers: 1})
			require.NotNil(t, x, "%s %s", system, shape)
			require.Len(t, x.Runs, 2)
			require.Equal(t, []int{0, 1}, []int{x.Runs[0].Round, x.Runs[1].Round})
			require.NotZero(t, x.Runs[0].Began)
			require.Positive(t, x.Spread(report.Rate).Median)
		}
	}
	require.NotNil(t, r.Find("ledgerkv", "put", load.ThreeNodes, report.Point{Workers: 1}).Bound)
	require.Contains(t, text, "ledgerkv-pebble")
	require.Contains(t, text, "not supported by this system", "the other system has no puts")
	require.Len(t, r.Problems, 2, "and it can't start a single node, in either round")
	require.Contains(t, r.Problems[0].Error, "no port is free")
}

func TestSystemsTakeTurns(t *testing.T) {
	t.Parallel()
	s := Settings{Workloads: []string{"put"}, Window: time.Second, Scale: 1}
	for round := range 3 {
		var order []string
		for _, c := range s.plan(systems(), round) {
			if c.Shape == load.ThreeNodes {
				order = append(order, c.System)
			}
		}
		names := []string{"ledgerkv", "ledgerkv-pebble", "ledgerkv-voters", "ledgerkv-spares", "incapable"}
		require.Equal(t, append(names[round:], names[:round]...), order)
	}
}

func TestInterruptedRunsReport(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	r, text, err := run(t, ctx, "-workloads", "put")
	require.ErrorContains(t, err, "nothing was measured")
	require.Equal(t, "interrupted", r.Cut)
	require.Contains(t, text, "Ended early: interrupted")
}

func TestBudgetEndsARun(t *testing.T) {
	t.Parallel()
	began := time.Now()
	r, _, err := run(t, t.Context(), "-systems", "ledgerkv", "-workloads", "put", "-window", "1h", "-budget",
		tier.Pick("100ms", "500ms"))
	require.Error(t, err)
	require.Contains(t, r.Cut, "budget")
	require.Less(t, time.Since(began), time.Minute)
}

func TestSettingsThatMakeNoSense(t *testing.T) {
	t.Parallel()
	for _, args := range [][]string{{"-workloads", "nothing"}, {"-systems", "nothing"}, {"-shapes", "nothing"},
		{"-runs", "0"}, {"-window", "1ms"}, {"-scale", "2"}, {"-quick", "-full"}, {"-procs", "0"},
		{"-repeats", "0"}, {"-warm-up", "-1s"}, {"-budget", "-1s"}, {"-headline", "-quick"},
		{"-baseline", "/no/such/program"}} {
		_, _, err := run(t, t.Context(), args...)
		var misuse *MisuseError
		require.ErrorAs(t, err, &misuse, "%v", args)
	}
	_, _, err := run(t, t.Context(), "-workloads", "a,b", "-runs", "0")
	require.ErrorContains(t, err, `"a"`)
	require.ErrorContains(t, err, `"b"`)
	require.ErrorContains(t, err, "-runs is 0")
}

func TestListAndShowAgain(t *testing.T) {
	t.Parallel()
	_, text, err := run(t, t.Context(), "-list")
	require.NoError(t, err)
	for _, w := range workloads() {
		require.Contains(t, text, w.Name)
	}
	saved := filepath.Join(t.TempDir(), "old.json")
	require.NoError(t, (&report.Report{Format: report.Format, Cut: "a test", Systems: []load.Info{{Name: "x"}}}).Save(saved))
	_, text, err = run(t, t.Context(), "-from", saved)
	require.NoError(t, err)
	require.Contains(t, text, "a test")
}

func TestCellsTravelAsJSON(t *testing.T) {
	t.Parallel()
	s := Settings{Full: true, Window: time.Second, WarmUp: time.Second, Scale: 1, Repeats: 2, Seed: 9}
	for _, c := range s.plan(systems(), 1) {
		text, err := json.Marshal(c)
		require.NoError(t, err)
		var back cell
		require.NoError(t, json.Unmarshal(text, &back))
		require.Equal(t, *c, back)
	}
}

func TestScaleMakesSizesSmaller(t *testing.T) {
	t.Parallel()
	s := Settings{Workloads: []string{"restart"}, Scale: 0.05, Window: time.Second}
	for _, c := range s.plan(ours.Systems(), 0) {
		require.Equal(t, sizes(500, 5000, 50_000), c.Points, "what is shown is what is done")
	}
	require.EqualValues(t, 100, scaled(1000, 0.0001))
	require.EqualValues(t, 10, scaled(10, 0.0001))
	require.EqualValues(t, 0, scaled(0, 0.5))
}

func TestQuickIsShort(t *testing.T) {
	t.Parallel()
	s := &Settings{Quick: true, Runs: 3, Window: 5 * time.Second, Repeats: 3, Scale: 1, Procs: 1}
	require.NoError(t, s.finish(map[string]bool{}, systems()))
	var sum time.Duration
	for round := range s.Runs {
		sum += estimate(s.plan(s.measured(ours.Systems()), round))
	}
	require.Less(t, sum, s.Budget*9/10, "the rest is for the machine's limits")
	require.LessOrEqual(t, s.Budget, 5*time.Minute)
	require.Equal(t, time.Second, s.Window)
	given := &Settings{Quick: true, Runs: 3, Window: 3 * time.Second, Repeats: 3, Scale: 1, Procs: 1}
	require.NoError(t, given.finish(map[string]bool{"window": true}, systems()))
	require.Equal(t, 3*time.Second, given.Window, "what was said counts")
}

func TestQuickMeasuresBothEnginesAlike(t *testing.T) {
	t.Parallel()
	s := &Settings{Quick: true, Scale: 1}
	planned := map[string][]string{}
	for _, c := range s.plan(s.measured(ours.Systems()), 0) {
		planned[c.System] = append(planned[c.System], fmt.Sprint(c.Workload, c.Shape, c.Points))
	}
	require.Len(t, planned, 2)
	require.NotEmpty(t, planned[onDisk])
	require.Equal(t, planned[inMemory], planned[onDisk])
}

func TestTracesAreCounted(t *testing.T) {
	t.Parallel()
	const trace = `12 1700000000.000100 openat(AT_FDCWD, "/x/wal", O_RDWR|O_CREAT|O_DSYNC|O_CLOEXEC, 0644) = 5
12 1700000000.000200 openat(AT_FDCWD, "/x/file", O_RDWR|O_CLOEXEC) = 6
12 1700000000.999999 fdatasync(7) = 0
13 1700000001.000000 fdatasync(7 <unfinished ...>
12 1700000001.000010 fsync(8) = 0
13 1700000001.000300 <... fdatasync resumed>) = 0
14 1700000001.500000 fdatasync(9) = -1 EIO (Input/output error)
14 1700000002.000000 fdatasync(9) = 0
14 1700000002.100000 +++ exited with 0 +++
`
	calls, syncing, err := parseTrace(strings.NewReader(trace), time.Unix(1700000001, 0), time.Unix(1700000002, 0))
	require.NoError(t, err)
	require.Equal(t, map[string]uint64{"fdatasync": 2, "fsync": 1}, calls)
	require.EqualValues(t, 1, syncing)
}

func TestTheDirectoryForDataIsMade(t *testing.T) {
	parent := filepath.Join(t.TempDir(), "not", "there")
	dir, err := makeDir(parent)
	require.NoError(t, err)
	require.Equal(t, parent, filepath.Dir(dir))
	require.DirExists(t, dir)
}

func TestStreamsAndBackupsMeasureWhatTheirTargetsCompare(t *testing.T) {
	t.Parallel()
	requireTargetsPlanned(t, Settings{Streams: true, Window: time.Second, Scale: 0.1})
	requireTargetsPlanned(t, Settings{Backups: true, Window: time.Second, Scale: 0.1})
}

func requireTargetsPlanned(t *testing.T, s Settings) {
	planned, wanted := map[report.Subject]bool{}, map[report.Subject]bool{}
	for _, c := range s.plan(systems(), 1) {
		for _, p := range c.Points {
			subject := report.Subject{System: c.System, Workload: c.Workload, Point: p}
			require.NotContains(t, planned, subject)
			planned[subject] = true
		}
	}
	for _, target := range s.targets(systems()) {
		if target.Against.System != "nats" {
			wanted[target.Of], wanted[target.Against] = true, true
		}
	}
	require.Equal(t, wanted, planned)
}

func TestQueuesMeasureWhatTheirTargetsCompare(t *testing.T) {
	t.Parallel()
	s := Settings{queues: true, Baseline: "old", Scale: 1}
	planned := func(round int) (cells []string) {
		for _, c := range s.plan(s.measured(systems()), round) {
			cells = append(cells, c.Workload+" "+c.System)
		}
		return cells
	}
	each := []string{
		"work-50ms ledgerkv", "work-empty ledgerkv", "work-empty ledgerkv-pebble", "idle-consumers ledgerkv",
		"work-outage ledgerkv", "work-empty baseline-ledgerkv",
		"stream-append ledgerkv", "stream-append baseline-ledgerkv",
		"stream-sequential ledgerkv", "stream-sequential baseline-ledgerkv",
	}
	require.ElementsMatch(t, append(each, "work-delayed ledgerkv-pebble"), planned(0))
	require.ElementsMatch(t, each, planned(1))
}
