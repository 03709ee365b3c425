package suite

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/bench/limits"
	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/report"
)

// errBudget ends a run whose time is up.
var errBudget = errors.New("the time budget was used up")

// session is a run in progress.
type session struct {
	*Settings
	systems  []load.System
	terminal *report.Terminal
	report   *report.Report
	dir      string
	left     time.Duration // estimated time for the remaining cells
	done     int           // cells
	all      int
	// refused holds the titles of cells that a system turned out not to support. They are not retried.
	refused map[string]bool
}

// measure measures everything and returns the report. If ctx is done or the budget is used up, that
// is noted in the report and is not an error.
func measure(
	ctx context.Context, s *Settings, systems []load.System, t *report.Terminal,
) (r *report.Report, err error) {
	if s.Budget > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, s.Budget, errBudget)
		defer cancel()
	}
	systems = s.measured(systems)
	dir, err := makeDir(s.Dir)
	if err != nil {
		return nil, fmt.Errorf("suite: a directory for data: %w", err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	x := &session{Settings: s, systems: systems, terminal: t, dir: dir, refused: map[string]bool{}}
	x.report = x.begin()
	x.rounds(ctx)
	if s.Audit {
		x.audit(ctx)
	}
	if ctx.Err() != nil {
		x.report.Cut = context.Cause(ctx).Error()
		if errors.Is(context.Cause(ctx), context.Canceled) {
			x.report.Cut = "interrupted"
		}
	}
	x.report.Ended = time.Now()
	setBounds(x.report)
	t.End()
	return x.report, nil
}

// makeDir creates a new directory in parent, and creates parent if necessary. Other users may pass through it,
// because a server may refuse to run as root. The directories of the clusters in it are private.
func makeDir(parent string) (string, error) {
	if parent != "" {
		if err := os.MkdirAll(parent, 0o755); err != nil {
			return "", err
		}
	}
	dir, err := os.MkdirTemp(parent, "ledgerkv-bench-")
	if err != nil {
		return "", err
	}
	return dir, os.Chmod(dir, 0o711)
}

// begin creates the report, without results.
func (x *session) begin() *report.Report {
	r := &report.Report{
		Format: report.Format, Began: time.Now(), Command: x.command, Runs: x.Runs, Scale: x.Scale,
		Machine: machine(x.dir, x.Procs),
	}
	for _, s := range x.systems {
		r.Systems = append(r.Systems, s.Info())
	}
	r.Targets = x.targets(x.systems)
	for _, w := range x.chosen() {
		r.Workloads = append(r.Workloads, w.Workload)
	}
	return r
}

// rounds measures round after round.
func (x *session) rounds(ctx context.Context) {
	each := min(x.Window/4, time.Second)
	var plans [][]*cell
	for round := range x.Runs {
		cells := x.plan(x.systems, round)
		plans = append(plans, cells)
		x.left += estimate(cells)
		x.all += len(cells)
	}
	x.terminal.Say("%d cells in %d rounds on %s; about %v\n",
		x.all, x.Runs, x.report.Machine.FileSystem, x.left.Round(time.Second))
	for _, w := range x.report.Machine.Warnings {
		x.terminal.Say("note: %s\n", w)
	}
	for round, cells := range plans {
		if ctx.Err() != nil {
			return
		}
		x.terminal.Say("round %d of %d; about %v left\n", round+1, x.Runs, x.left.Round(time.Second))
		if !x.Running && !x.Headline && !x.queues && !x.speed && !x.tables && !x.transactions {
			x.terminal.Begin(report.Progress{
				Title: "the machine's limits", Round: round + 1, Rounds: x.Runs, Done: x.done, All: x.all,
				Left: x.left,
			})
			found, err := limits.Measure(ctx, x.dir, each)
			if err != nil && ctx.Err() == nil {
				x.problem(&cell{Workload: "limits", Round: round}, err.Error())
			}
			x.report.Limits = append(x.report.Limits, found)
		}
		for _, c := range cells {
			if ctx.Err() != nil {
				return
			}
			x.cell(ctx, c)
		}
	}
}

func (x *session) problem(c *cell, text string) {
	x.report.Problems = append(x.report.Problems, report.Problem{
		System: c.System, Workload: c.Workload, Shape: c.Shape, Run: c.Round + 1, Error: text,
	})
	x.terminal.Say("problem: %s: %s\n", c.title(), text)
}

// cell measures a cell in a child process and records its messages.
func (x *session) cell(ctx context.Context, c *cell) {
	x.terminal.Begin(report.Progress{
		Title: c.title(), Round: c.Round + 1, Rounds: x.Runs, Done: x.done, All: x.all, Left: x.left,
	})
	x.done++
	x.left -= estimate([]*cell{c})
	if x.refused[c.title()] {
		return
	}
	var err error
	if c.Dir, err = makeDir(x.dir); err == nil {
		err = errors.Join(x.child(ctx, c, nil, func(m message) { x.take(c, m) }), os.RemoveAll(c.Dir))
	}
	if err != nil && ctx.Err() == nil {
		x.problem(c, err.Error())
	}
}

// child starts the process that measures a cell, after prepare has adjusted the command. It passes
// the process's messages to take until it exits, and stops it when ctx is done.
func (x *session) child(ctx context.Context, c *cell, prepare func(*exec.Cmd), take func(message)) error {
	cmd, err := x.cellCommand(*c)
	if err != nil {
		return err
	}
	cmd.Env = append(cmd.Env, fmt.Sprintf("GOMAXPROCS=%d", x.Procs))
	if prepare != nil {
		prepare(cmd)
	}
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	stop := context.AfterFunc(ctx, func() { _ = cmd.Process.Kill() })
	defer stop()
	lines := bufio.NewScanner(stdout)
	lines.Buffer(nil, 64<<20) // a measure has its histograms in it
	for lines.Scan() {
		var m message
		if err := json.Unmarshal(lines.Bytes(), &m); err != nil {
			x.terminal.Say("%s\n", lines.Text()) // the system has printed something
			continue
		}
		take(m)
	}
	if err := cmd.Wait(); err != nil {
		return fmt.Errorf("the process that measured it: %w: %s", err, lastLines(stderr.String()))
	}
	return lines.Err()
}

// lastLines is the end of what a process has printed.
func lastLines(s string) string {
	lines := strings.Split(strings.TrimSpace(s), "\n")
	return strings.Join(lines[max(0, len(lines)-5):], " | ")
}

// take records a message from a cell's process.
func (x *session) take(c *cell, m message) {
	switch {
	case m.Measure != nil && (m.Delay != c.Delay || m.History != c.History):
		x.problem(c, "the baseline program can't set the delay or the history; build it with bench/build-baseline")
	case m.Measure != nil:
		x.report.Add(c.System, c.Workload, c.Shape, m.Point, *m.Measure)
		x.terminal.Found(x.report.Find(c.System, c.Workload, c.Shape, m.Point))
	case m.Unsupported:
		x.refused[c.title()] = true
		x.terminal.Say("%s: not supported by this system\n", c.title())
	case m.Problem != "":
		x.problem(c, m.Point.String()+": "+m.Problem)
		x.report.Problems[len(x.report.Problems)-1].Violation = m.Violation
	case m.Doing != "":
		x.terminal.Doing(m.Doing)
	default:
		x.terminal.Ended(m.Point, m.Ended)
	}
}
