package report

import (
	_ "embed"
	"fmt"
	"html/template"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
)

//go:embed page.html
var pageText string

var pageTemplate = template.Must(template.New("page").Funcs(template.FuncMap{"label": label}).Parse(pageText))

// page is what the template shows.
type page struct {
	*Report
	Title, Subtitle string
	Cards           []card
	Curves          []plot
	Latency         []plot
	Ratios          []ratioChart
	Shares          []bar
	Limits          []bar
	Sections        []tableSection
	// Palette numbers the colours.
	Palette []int
}

// card is a figure at the top of the page.
type card struct{ Title, System, Value, About string }

// tableSection is a section whose cells are text.
type tableSection struct {
	Title, Shape, About, First string
	Heads                      []string
	Rows                       []tableRow
	Compared                   bool
}

type tableRow struct {
	Point, System string
	Cells         []string
	Ratio, Notes  string
	Colour        int
	First         bool
}

// HTML writes the report as a self-contained page that needs no network and no scripts. It returns
// any error from out.
func HTML(out io.Writer, r *Report) error {
	p := page{
		Report: r, Palette: []int{0, 1, 2, 3, 4, 5, 6, 7}, Title: "Benchmark", Subtitle: r.subtitle(),
		Cards: r.cards(), Ratios: r.ratioCharts(), Shares: r.shares(),
	}
	for _, w := range r.Workloads {
		if w.Shows == Rate || w.Shows == ByteRate || w.Shows == Duration {
			p.Curves = append(p.Curves, r.curves(w, w.Shows)...)
		}
		if w.Name == "put" || w.Axis == ByRate {
			p.Curves = append(p.Curves, r.curves(w, P99)...)
		}
	}
	for _, name := range []string{"put", "get", "append"} {
		if w, shape, ok := r.first(name); ok {
			p.Latency = append(p.Latency, r.percentiles(w, shape)...)
			p.Latency = append(p.Latency, r.overTime(w, shape)...)
		}
	}
	for _, name := range limitNames(r) {
		l, s := r.Limit(name)
		p.Limits = append(p.Limits, bar{Name: l.Title, Value: threeDigits(s.Median) + " " + l.Unit})
	}
	for _, s := range r.sections() {
		p.Sections = append(p.Sections, r.table(s))
	}
	if err := pageTemplate.Execute(out, p); err != nil {
		return fmt.Errorf("report: %w", err)
	}
	return nil
}

// subtitle describes when, where and how the run was made.
func (r *Report) subtitle() string {
	m := r.Machine
	parts := []string{r.Began.UTC().Format("2 January 2006 15:04 UTC"), plural(float64(m.CPUs), "processor")}
	if m.Processor != "" {
		parts = append(parts, m.Processor)
	}
	if m.Memory > 0 {
		parts = append(parts, bytesOf(float64(m.Memory))+" of memory")
	}
	rounds := len(r.Limits)
	for _, result := range r.Results {
		rounds = max(rounds, len(result.Runs))
	}
	parts = append(parts, m.FileSystem, m.System, m.Go,
		fmt.Sprintf("GOMAXPROCS %d", m.GOMAXPROCS), plural(float64(rounds), "round"))
	if r.Scale > 0 && r.Scale != 1 {
		parts = append(parts, fmt.Sprintf("stores and logs of %.3g times their size", r.Scale))
	}
	if d := r.Ended.Sub(r.Began); d > 0 {
		parts = append(parts, "took "+d.Round(time.Second).String())
	}
	return strings.Join(parts, " · ")
}

// first returns a workload and the first shape in which it was measured.
func (r *Report) first(name string) (Workload, load.Shape, bool) {
	i := slices.IndexFunc(r.Workloads, func(w Workload) bool { return w.Name == name })
	if i < 0 {
		return Workload{}, "", false
	}
	for _, shape := range load.Shapes {
		if len(r.points(name, shape)) > 0 {
			return r.Workloads[i], shape, true
		}
	}
	return Workload{}, "", false
}

// cards returns the key figures of the subjects.
func (r *Report) cards() []card {
	var out []card
	for _, want := range []struct {
		workload string
		figure   Figure
		title    string
	}{
		{"put", Rate, "durable puts"}, {"put", P99, "p99 of a durable put"},
		{"put", CPUPerOp, "processor time per put"}, {"get", Rate, "linearizable gets"},
		{"append", Rate, "log appends of 1 KiB"}, {"log-sequential", ByteRate, "log read in order"},
		{"failover", Duration, "failover gap"}, {"restart", Duration, "restart"},
	} {
		w, shape, ok := r.first(want.workload)
		if !ok {
			continue
		}
		p, _ := r.showcase(w, shape)
		for _, system := range r.subjects() {
			x := r.Find(system, w.Name, shape, p)
			if x == nil || x.Spread(want.figure).Runs == 0 {
				continue
			}
			c := card{
				Title: want.title, System: label(system), Value: want.figure.text(x.Spread(want.figure).Median),
				About: p.String() + ", " + shape.Title(),
			}
			if best, name := r.best(x, want.figure); name != "" {
				c.About += fmt.Sprintf(" — %s of %s", times(best), label(name))
			}
			out = append(out, c)
		}
	}
	return out
}

// best returns a subject's lead in a figure over its closest durable competitor from another
// family, and that competitor's name.
func (r *Report) best(of *Result, f Figure) (least float64, name string) {
	for _, s := range r.Systems[1:] {
		x := r.Find(s.Name, of.Workload, of.Shape, of.Point)
		if x == nil || !s.Durable || s.Kin() == r.Systems[0].Kin() {
			continue
		}
		if ratio, ok := r.Ratio(x, of.System, f); ok && (name == "" || ratio < least) {
			least, name = ratio, s.Name
		}
	}
	return least, name
}

// table formats a section's cells.
func (r *Report) table(s section) tableSection {
	out := tableSection{
		Title: s.Workload.Title, Shape: s.Shape.Title(), About: s.Workload.About,
		First: s.Workload.Axis.title(),
	}
	for _, f := range s.Columns {
		out.Heads = append(out.Heads, f.heading())
	}
	last := ""
	for _, x := range s.Rows {
		row := tableRow{
			Point: x.Point.tick(s.Workload.Axis), System: label(x.System), Ratio: x.Ratio, Notes: x.notes(),
			Colour: r.colour(x.System) % palette,
		}
		row.First = row.Point != last
		last = row.Point
		out.Compared = out.Compared || x.Ratio != ""
		for _, f := range s.Columns {
			row.Cells = append(row.Cells, x.cell(f, s.Workload.Shows))
		}
		out.Rows = append(out.Rows, row)
	}
	return out
}
