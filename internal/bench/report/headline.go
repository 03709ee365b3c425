package report

import (
	"fmt"
	"html"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
)

// Headline selects the results for a short comparison of three embedded nodes.
type Headline struct {
	Rows    []HeadlineRow
	Columns []HeadlineColumn
}

// HeadlineRow is a figure of a workload at one point.
type HeadlineRow struct {
	Title, Workload string
	Point           Point
	Figure          Figure
	// Charted gives the row a panel in the chart.
	Charted bool
}

// HeadlineColumn is a system. Color is that of its bars, in CSS notation; without one it is left
// out of the chart.
type HeadlineColumn struct{ Title, System, Color string }

// result returns the result of a row in a column, which has no runs if it was not measured.
func (row HeadlineRow) result(r *Report, c HeadlineColumn) *Result {
	if x := r.Find(c.System, row.Workload, load.ThreeNodes, row.Point); x != nil {
		return x
	}
	return &Result{}
}

// columns returns those that have a result.
func (h Headline) columns(r *Report) []HeadlineColumn {
	return slices.DeleteFunc(slices.Clone(h.Columns), func(c HeadlineColumn) bool {
		return !slices.ContainsFunc(h.Rows, func(row HeadlineRow) bool { return len(row.result(r, c).Runs) > 0 })
	})
}

// Markdown returns the conditions of the run, a table of its results and a table of its targets.
func (h Headline) Markdown(r *Report) string {
	var b strings.Builder
	m := r.Machine
	fmt.Fprintf(&b, "Measured with `%s` in %v, on %s, %d processors, %s, %s, %s.\n", strings.Join(r.Command, " "),
		r.Ended.Sub(r.Began).Round(time.Second), m.Processor, m.CPUs, m.System, m.FileSystem, m.Go)
	fmt.Fprintf(&b, "Figures are medians of %s, and ± is the largest deviation.\n\n", plural(float64(r.Runs), "round"))
	columns := h.columns(r)
	lines := []string{"workload"}
	for _, c := range columns {
		lines[0] += "\t" + c.Title
	}
	for _, hr := range h.Rows {
		line := hr.Title
		for _, c := range columns {
			x := hr.result(r, c)
			line += "\t" + x.Spread(hr.Figure).text(hr.Figure)
			if notes := (row{Result: x, Durable: true}).notes(); notes != "" {
				line += " (" + notes + ")"
			}
		}
		lines = append(lines, line)
	}
	markdownTable(&b, lines)
	if targets := r.targetLines(); len(targets) > 0 {
		markdownTable(&b, append([]string{targetHeading}, targets...))
	}
	for _, warning := range m.Warnings {
		fmt.Fprintf(&b, "- Warning: %s\n", warning)
	}
	if r.Cut != "" {
		fmt.Fprintf(&b, "- Ended early: %s\n", r.Cut)
	}
	for _, p := range r.Problems {
		fmt.Fprintf(&b, "- Problem in round %d, %s, %s: %s\n", p.Run, p.Workload, p.System, p.Error)
	}
	return b.String()
}

// markdownTable writes lines of tab-separated cells, of which the first is the heading.
func markdownTable(b *strings.Builder, lines []string) {
	for i, line := range lines {
		fmt.Fprintf(b, "| %s |\n", strings.ReplaceAll(line, "\t", " | "))
		if i == 0 {
			fmt.Fprintf(b, "|%s\n", strings.Repeat("---|", strings.Count(line, "\t")+1))
		}
	}
	b.WriteString("\n")
}

// The layout of the chart, in pixels. It has two panels to a line.
const (
	panelWidth, panelLabel, panelBar = 440, 165, 175
	panelMargin, panelLine           = 16, 22
)

// The chart paints its own background, because a page's theme may differ from the browser's.
const headlineStyle = `text{font:13px system-ui,sans-serif;fill:#1f2328}.title{font-weight:600}` +
	`.page{fill:#fff;stroke:#d1d9e0}line{stroke:#1f2328}` +
	`@media (prefers-color-scheme:dark){text{fill:#e6edf3}.page{fill:#0d1117;stroke:#3d444d}line{stroke:#e6edf3}}`

// SVG returns a self-contained bar chart of the charted rows that were measured.
func (h Headline) SVG(r *Report) string {
	columns := slices.DeleteFunc(h.columns(r), func(c HeadlineColumn) bool { return c.Color == "" })
	rows := slices.DeleteFunc(slices.Clone(h.Rows), func(row HeadlineRow) bool {
		measured := func(c HeadlineColumn) bool { return len(row.result(r, c).Runs) > 0 }
		return !row.Charted || !slices.ContainsFunc(columns, measured)
	})
	panelHeight := (len(columns) + 2) * panelLine
	width, height := 2*panelWidth+panelMargin, (len(rows)+1)/2*panelHeight+2*panelMargin+panelLine
	var b strings.Builder
	fmt.Fprintf(&b, `<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" viewBox="0 0 %[1]d %[2]d"`+
		` role="img">`+"\n<title>Throughput by workload and system</title>\n<style>%[3]s</style>\n",
		width, height, headlineStyle)
	fmt.Fprintf(&b, `<rect class="page" x="0.5" y="0.5" width="%d" height="%d" rx="6"/>`+"\n", width-1, height-1)
	for i, row := range rows {
		x, y := panelMargin+i%2*panelWidth, panelMargin+i/2*panelHeight
		fmt.Fprintf(&b, `<g transform="translate(%d %d)">`+"\n", x, y)
		row.panel(&b, r, columns)
		b.WriteString("</g>\n")
	}
	fmt.Fprintf(&b, `<text x="%d" y="%d">Three nodes and their callers on %d processors. Longer is better. `+
		"Bars are medians of %s; lines span the rounds.</text>\n</svg>\n",
		panelMargin, height-panelMargin, r.Machine.CPUs, plural(float64(r.Runs), "round"))
	return b.String()
}

// panel draws a bar for each column that was measured, on a linear scale from zero.
func (row HeadlineRow) panel(b *strings.Builder, r *Report, columns []HeadlineColumn) {
	columns = slices.DeleteFunc(slices.Clone(columns), func(c HeadlineColumn) bool {
		return row.result(r, c).Spread(row.Figure).Max <= 0
	})
	top := 0.0
	for _, c := range columns {
		top = max(top, row.result(r, c).Spread(row.Figure).Max)
	}
	fmt.Fprintf(b, `<text class="title" y="14">%s</text>`+"\n", html.EscapeString(row.Title))
	for i, c := range columns {
		y, s := (i+1)*panelLine, row.result(r, c).Spread(row.Figure)
		fmt.Fprintf(b, `<text y="%d">%s</text>`+"\n", y+13, html.EscapeString(c.Title))
		x := func(v float64) float64 { return panelLabel + v/top*panelBar }
		fmt.Fprintf(b, `<rect x="%d" y="%d" width="%.1f" height="16" fill="%s"/>`,
			panelLabel, y, x(s.Median)-panelLabel, html.EscapeString(c.Color))
		fmt.Fprintf(b, `<line x1="%.1f" x2="%.1f" y1="%d" y2="%[3]d"/>`, x(s.Min), x(s.Max), y+8)
		fmt.Fprintf(b, `<text x="%.1f" y="%d">%s</text>`+"\n", x(s.Max)+5, y+13, row.Figure.text(twoDigits(s.Median)))
	}
}

// twoDigits rounds to two significant digits, because further ones differ between runs.
func twoDigits(v float64) float64 {
	rounded, _ := strconv.ParseFloat(strconv.FormatFloat(v, 'e', 1, 64), 64)
	return rounded
}
