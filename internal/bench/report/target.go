package report

import (
	"cmp"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
)

// Target is the ratio of a figure of two results, by default in the same shape.
type Target struct {
	Title   string  `json:"title"`
	Of      Subject `json:"of"`
	Against Subject `json:"against"`
	Figure  Figure  `json:"figure"`
	// BestOf, if not empty, replaces Against.System with the one of these that has the best median.
	BestOf []string `json:"best_of,omitempty"`
	// AgainstShape, if not empty, is the shape of Against.
	AgainstShape load.Shape `json:"against_shape,omitempty"`
	// Constant, if not 0, replaces the figure of Against.
	Constant float64 `json:"constant,omitempty"`
}

// Subject names a result, except for its shape.
type Subject struct {
	System   string `json:"system"`
	Workload string `json:"workload"`
	Point    Point  `json:"point"`
}

// ratios returns the ratio of a figure of two results in each round that has both.
func ratios(of, against *Result, f Figure) (all []float64) {
	for i := range of.Runs {
		for j := range against.Runs {
			if of.Runs[i].Round != against.Runs[j].Round {
				continue
			}
			a, ok1 := figure(&of.Runs[i], f)
			b, ok2 := figure(&against.Runs[j], f)
			if ok1 && ok2 && a > 0 && b > 0 {
				all = append(all, a/b)
			}
		}
	}
	return all
}

// against returns the result that a target is compared with in a shape, or nil.
func (r *Report) against(t Target, shape load.Shape) (best *Result) {
	if len(t.BestOf) == 0 {
		return r.Find(t.Against.System, t.Against.Workload, shape, t.Against.Point)
	}
	for _, system := range t.BestOf {
		x := r.Find(system, t.Against.Workload, shape, t.Against.Point)
		if x == nil || x.Spread(t.Figure).Runs == 0 {
			continue
		}
		if best == nil || (x.Spread(t.Figure).Median < best.Spread(t.Figure).Median) == lessIsBetter(t.Figure) {
			best = x
		}
	}
	return best
}

// compare returns the ratios of a result, and the figure and the text of what it is compared with.
func (r *Report) compare(t Target, of *Result) (ratio, figure Spread, other string) {
	if c := t.Constant; c != 0 {
		return of.Spread(t.Figure).times(1 / c), SpreadOf([]float64{c}), t.Figure.text(c)
	}
	against := r.against(t, cmp.Or(t.AgainstShape, of.Shape))
	if against == nil {
		return Spread{}, Spread{}, ""
	}
	other = t.Figure.text(against.Spread(t.Figure).Median)
	if len(t.BestOf) > 1 {
		other += " (" + label(against.System) + ")"
	}
	return SpreadOf(ratios(of, against, t.Figure)), against.Spread(t.Figure), other
}

// targetHeading names the cells of targetLines.
const targetHeading = "comparison\tsystem\tshape\tresult\tagainst\tratio\trounds\tnote"

// targetLines returns a line of tab-separated cells for each target and shape that was measured.
func (r *Report) targetLines() (lines []string) {
	for _, t := range r.Targets {
		for _, shape := range load.Shapes {
			of := r.Find(t.Of.System, t.Of.Workload, shape, t.Of.Point)
			if of == nil {
				continue
			}
			if s, against, other := r.compare(t, of); s.Runs > 0 {
				lines = append(lines, fmt.Sprintf("%s\t%s\t%s\t%s\t%s\t%s\t%s to %s\t%s",
					t.Title, label(of.System), shape, t.Figure.text(of.Spread(t.Figure).Median), other,
					times(s.Median), times(s.Min), times(s.Max), tieNote(of.Spread(t.Figure), against)))
			}
		}
	}
	return lines
}

// tieNote returns "tie" if the rounds of two results overlap.
func tieNote(of, against Spread) string {
	if of.overlaps(against) {
		return "tie"
	}
	return ""
}
