package report

import (
	"fmt"
	"math"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
)

// ratioChart shows how far the first system is ahead of one other system in each workload.
type ratioChart struct {
	Against string
	Flushed bool
	Bars    []bar
	// Even is the position of a ratio of 1, in percent of the chart's width.
	Even float64
}

// ratioCharts compares the first system with every other, in each workload's showcase and first
// shape that both have.
func (r *Report) ratioCharts() []ratioChart {
	var out []ratioChart
	for _, other := range r.Systems[min(1, len(r.Systems)):] {
		c := ratioChart{Against: label(other.Name), Flushed: other.Durable}
		type found struct {
			name, why string
			ratio     float64
		}
		var all []found
		lo, hi := 0.5, 2.0
		for _, w := range r.Workloads {
			for _, x := range r.compared(w, other.Name) {
				ratio, ok := r.Ratio(x, r.Systems[0].Name, w.Shows)
				if !ok {
					continue
				}
				lo, hi = min(lo, ratio), max(hi, ratio)
				all = append(all, found{
					w.Title + ", " + x.Point.String() + inShape(x.Shape),
					w.Shows.title() + "; " + x.Shape.Title(), ratio,
				})
			}
		}
		place := scale{lo: lo, hi: hi, log: true, from: 0, length: 100}
		c.Even = place.at(1)
		for _, f := range all {
			colour := 0
			if f.ratio < 1 {
				colour = 1
			}
			c.Bars = append(c.Bars, bar{
				Name: f.name, Value: times(f.ratio), Mark: place.at(f.ratio), Colour: colour, Why: f.why,
			})
		}
		if len(c.Bars) > 0 {
			out = append(out, c)
		}
	}
	return out
}

// inShape returns a label for a shape, unless it is the one used for most measurements.
func inShape(shape load.Shape) string {
	if shape == load.ThreeNodes {
		return ""
	}
	return " (" + string(shape) + ")"
}

// compared returns the results by which a system is compared in a workload: the showcase of each
// shape, or all points if they differ in something other than load.
func (r *Report) compared(w Workload, system string) []*Result {
	var out []*Result
	for _, shape := range load.Shapes {
		points := r.points(w.Name, shape)
		if p, ok := r.showcase(w, shape); ok && w.Axis == ByWorkers {
			points = []Point{p}
		}
		for _, p := range points {
			if x := r.Find(system, w.Name, shape, p); x != nil {
				out = append(out, x)
			}
		}
	}
	return out
}

// Left returns where the bar between Even and Mark begins.
func (c ratioChart) Left(b bar) float64 { return min(c.Even, b.Mark) }

// Length returns the bar's length, in percent of the chart's width.
func (c ratioChart) Length(b bar) float64 { return math.Abs(b.Mark - c.Even) }

// shares are the results of the subjects that have a bound.
func (r *Report) shares() []bar {
	var out []bar
	subjects := r.subjects()
	for _, w := range r.Workloads {
		for _, x := range r.Results {
			share, ok := x.Share()
			if x.Workload != w.Name || !slices.Contains(subjects, x.System) || !ok {
				continue
			}
			out = append(out, bar{Name: w.Title + ", " + x.Point.String() + inShape(x.Shape) + ", " + label(x.System),
				Value: fmt.Sprintf("%.0f %%", share*100), Width: min(100, share*100),
				Why: fmt.Sprintf("of %s: %s", x.Bound.Of.text(x.Bound.Value), x.Bound.Why)})
		}
	}
	return out
}
