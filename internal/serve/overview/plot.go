package overview

import (
	"fmt"
	"strings"
	"time"
)

// plot is the last window of a rate, as SVG paths of size plotWidth by plotHeight.
type plot struct {
	// Line is the SVG path of the curve. Area is the SVG path of the area below the curve.
	Line, Area string
	// Peak is the highest plotted rate. The vertical axis ends at max(Peak, 1).
	Peak float64
}

const plotWidth, plotHeight = 120, 24

// plotOf draws means over steps of time. A time without samples leaves a gap.
func plotOf(s series, now time.Time, step time.Duration) plot {
	steps := int64(window / step)
	newest := now.UnixNano() / int64(step)
	sums, counts := make([]float64, steps+1), make([]int, steps+1)
	for _, x := range s {
		if i := steps - (newest - x.at.UnixNano()/int64(step)); i >= 0 && i <= steps {
			sums[i] += x.rate
			counts[i]++
		}
	}
	var p plot
	for i, n := range counts {
		if n > 0 {
			sums[i] /= float64(n)
			p.Peak = max(p.Peak, sums[i])
		}
	}
	var line, area strings.Builder
	last := -1 // the last step that was drawn, or -1 after a gap
	for i, n := range counts {
		x := float64(i) * plotWidth / float64(steps)
		if n == 0 {
			if last >= 0 && i-last > 1 {
				fmt.Fprintf(&area, "V%dZ", plotHeight)
				last = -1
			}
			continue
		}
		y := plotHeight - 1.0
		y -= sums[i] / max(p.Peak, 1) * (plotHeight - 2)
		if last < 0 {
			fmt.Fprintf(&line, "M%.4g %.3g", x, y)
			fmt.Fprintf(&area, "M%.4g %dV%.3g", x, plotHeight, y)
		} else {
			fmt.Fprintf(&line, "L%.4g %.3g", x, y)
			fmt.Fprintf(&area, "L%.4g %.3g", x, y)
		}
		last = i
	}
	if last >= 0 {
		fmt.Fprintf(&area, "V%dZ", plotHeight)
	}
	p.Line, p.Area = line.String(), area.String()
	return p
}
