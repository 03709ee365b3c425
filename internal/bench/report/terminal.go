package report

import (
	"fmt"
	"io"
	"os"
	"strings"
	"time"
	"unicode/utf8"
)

// Progress is how far a run has come.
type Progress struct {
	// Title names the current measurement.
	Title string
	// Round of Rounds, and Done of All cells.
	Round, Rounds int
	Done, All     int
	// Left is the estimated remaining time.
	Left time.Duration
}

// Terminal shows a run's progress: a line for each measured point and, on a terminal, a status line
// that is updated in place. It is not safe for concurrent use.
type Terminal struct {
	out  io.Writer
	live bool

	progress Progress
	doing    string
	point    Point
	ended    []float64 // operations ended in the point so far, at each report
	shown    bool
}

// NewTerminal returns a Terminal. It shows the status line only if out is a terminal.
func NewTerminal(out io.Writer) *Terminal {
	t := &Terminal{out: out}
	if f, ok := out.(*os.File); ok {
		if info, err := f.Stat(); err == nil {
			t.live = info.Mode()&os.ModeCharDevice != 0
		}
	}
	return t
}

// width is the maximum length of the status line; a longer one would wrap.
const width = 118

// clear erases the status line.
func (t *Terminal) clear() {
	if t.shown {
		fmt.Fprint(t.out, "\r\x1b[K")
		t.shown = false
	}
}

// draw shows the status line.
func (t *Terminal) draw() {
	if !t.live {
		return
	}
	p := t.progress
	line := fmt.Sprintf("[%d/%d, round %d of %d, about %v left] %s",
		p.Done+1, p.All, p.Round, p.Rounds, p.Left.Round(time.Second), p.Title)
	if t.doing != "" {
		line += ": " + t.doing
	}
	if rates := t.rates(); len(rates) > 0 {
		line += fmt.Sprintf(", %s  %s %s", t.point, sparkline(rates), Rate.text(rates[len(rates)-1]))
	}
	if utf8.RuneCountInString(line) > width {
		line = string([]rune(line)[:width])
	}
	fmt.Fprintf(t.out, "\r\x1b[K%s", line)
	t.shown = true
}

// rates returns the rates between the most recent progress reports.
func (t *Terminal) rates() []float64 {
	const most = 20
	var out []float64
	for i, n := range t.ended {
		before := 0.0
		if i > 0 {
			before = t.ended[i-1]
		}
		out = append(out, (n-before)*2) // reports come every half second
	}
	return out[max(0, len(out)-most):]
}

// Say prints text that stays on the screen.
func (t *Terminal) Say(format string, args ...any) {
	t.clear()
	fmt.Fprintf(t.out, format, args...)
}

// Begin shows that a cell begins.
func (t *Terminal) Begin(p Progress) {
	t.progress, t.doing, t.ended = p, "", nil
	t.draw()
}

// Doing shows the preparation step in progress.
func (t *Terminal) Doing(what string) {
	t.doing, t.ended = what, nil
	t.draw()
}

// Ended shows how many operations have ended at a point so far.
func (t *Terminal) Ended(p Point, n uint64) {
	if t.point != p {
		t.point, t.ended = p, nil
	}
	t.doing = ""
	t.ended = append(t.ended, float64(n))
	t.draw()
}

// Found shows a result, whose newest run has just been measured.
func (t *Terminal) Found(r *Result) {
	m := &r.Runs[len(r.Runs)-1]
	one := &Result{Runs: r.Runs[len(r.Runs)-1:]}
	parts := []string{fmt.Sprintf("%-15s %-17s %-23s %-22s", r.Workload, label(r.System), r.Shape, r.Point)}
	for _, f := range []Figure{Rate, P50, P99, CPUPerOp, Duration, CPUShare, StoreCPU} {
		s := one.Spread(f)
		if s.Runs == 0 || (f == Rate && m.Ended == 0) || (f == CPUShare && m.Ended > 0) {
			continue
		}
		name := map[Figure]string{P50: "p50 ", P99: "p99 ", CPUPerOp: "CPU ", CPUShare: "CPU ", StoreCPU: "CPU "}[f]
		parts = append(parts, name+f.text(s.Median))
	}
	if m.Bytes > 0 && (r.Workload == "log-sequential" || strings.HasPrefix(r.Workload, "stream-")) {
		parts = append(parts, ByteRate.text(one.Spread(ByteRate).Median))
	}
	if m.Failed > 0 {
		parts = append(parts, fmt.Sprintf("%d failed: %s", m.Failed, m.FirstError))
	}
	if spark := overTime(m, 20); len(spark) > 1 {
		parts = append(parts, sparkline(spark))
	}
	t.ended = nil
	t.Say("%s\n", strings.Join(parts, "  "))
}

// End erases the status line.
func (t *Terminal) End() { t.clear() }
