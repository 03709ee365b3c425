package report

import (
	"fmt"

	"github.com/ledgerkv/ledgerkv/bench/load"
)

// Target is a ratio that a figure of two results in the same shape should reach.
type Target struct {
	Title   string  `json:"title"`
	Of      Subject `json:"of"`
	Against Subject `json:"against"`
	Figure  Figure  `json:"figure"`
	// One of AtLeast and AtMost is the bound, and the other is 0.
	AtLeast float64 `json:"at_least,omitempty"`
	AtMost  float64 `json:"at_most,omitempty"`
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

// targetLines returns a line of tab-separated cells for each target and shape that was measured.
func (r *Report) targetLines() (lines []string) {
	for _, t := range r.Targets {
		for _, shape := range load.Shapes {
			of := r.Find(t.Of.System, t.Of.Workload, shape, t.Of.Point)
			against := r.Find(t.Against.System, t.Against.Workload, shape, t.Against.Point)
			if of == nil || against == nil {
				continue
			}
			if s := SpreadOf(ratios(of, against, t.Figure)); s.Runs > 0 {
				lines = append(lines, fmt.Sprintf("%s\t%s\t%s\t%s\t%s\t%s to %s\t%s", t.Title, shape,
					t.Figure.text(of.Spread(t.Figure).Median), t.Figure.text(against.Spread(t.Figure).Median),
					times(s.Median), times(s.Min), times(s.Max), t.verdict(s.Median)))
			}
		}
	}
	return lines
}

func (t Target) verdict(ratio float64) string {
	bound, met := "at least "+times(t.AtLeast), ratio >= t.AtLeast
	if t.AtMost > 0 {
		bound, met = "at most "+times(t.AtMost), ratio <= t.AtMost
	}
	if met {
		return bound + "\tmet"
	}
	return bound + "\tMISSED"
}
