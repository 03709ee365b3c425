package output

import (
	"fmt"
	"io"
	"time"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/units"
	"github.com/ledgerkv/ledgerkv/kv/archive"
)

// ProgressLine shows how far a long command has come. On a terminal it rewrites one line. Elsewhere it
// prints a line every few seconds, so a short command prints none.
type ProgressLine struct {
	w        io.Writer
	step     string
	interval time.Duration
	due      time.Time
	shown    bool
}

// NewProgressLine returns a line whose reports begin with step.
func NewProgressLine(w io.Writer, step string) *ProgressLine {
	p := &ProgressLine{w: w, step: step, interval: 5 * time.Second}
	if IsTerminal(w) {
		p.interval = 200 * time.Millisecond
	}
	p.due = time.Now().Add(p.interval)
	return p
}

// SetStep names the step of further reports.
func (p *ProgressLine) SetStep(step string) { p.step = step }

// Report implements archive.Options.Progress.
func (p *ProgressLine) Report(at archive.Progress) {
	if time.Now().Before(p.due) {
		return
	}
	line := fmt.Sprintf("%s %s: %s", p.step, at.Group, DescribeBytes(at.Done))
	if at.Total > 0 {
		line += fmt.Sprintf(" of %s (%d%%)", DescribeBytes(at.Total), 100*at.Done/at.Total)
	}
	p.Show(line)
}

// Show prints a line if one is due.
func (p *ProgressLine) Show(line string) {
	if time.Now().Before(p.due) {
		return
	}
	p.Clear()
	if p.shown = IsTerminal(p.w); !p.shown {
		line += "\n"
	}
	fmt.Fprint(p.w, line)
	p.due = time.Now().Add(p.interval)
}

// Clear erases the line on a terminal. Call it before printing anything else.
func (p *ProgressLine) Clear() {
	if p.shown {
		fmt.Fprint(Unescaped(p.w), "\r\x1b[K")
		p.shown = false
	}
}

// DescribeBytes returns a size with its unit. A negative size counts as 0.
func DescribeBytes(bytes int64) string { return units.DescribeSize(uint64(max(bytes, 0))) }
