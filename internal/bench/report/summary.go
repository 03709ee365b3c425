package report

import (
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/bench/limits"
	"github.com/ledgerkv/ledgerkv/internal/bench/load"
)

// Spread is a figure over several runs.
type Spread struct {
	Median, Min, Max float64
	Runs             int
}

// SpreadOf returns the spread of values. The median of an even number of values is the mean of the
// middle two. Runs is 0 if there are none.
func SpreadOf(values []float64) Spread {
	if len(values) == 0 {
		return Spread{}
	}
	v := slices.Sorted(slices.Values(values))
	mid := len(v) / 2
	s := Spread{Median: v[mid], Min: v[0], Max: v[len(v)-1], Runs: len(v)}
	if len(v)%2 == 0 {
		s.Median = (v[mid-1] + v[mid]) / 2
	}
	return s
}

// overlaps reports whether the runs of two results fall into a common interval, so that neither is clearly ahead.
func (s Spread) overlaps(other Spread) bool { return s.Min < other.Max && other.Min < s.Max }

// times returns the spread multiplied by a positive factor.
func (s Spread) times(factor float64) Spread {
	return Spread{Median: s.Median * factor, Min: s.Min * factor, Max: s.Max * factor, Runs: s.Runs}
}

// Spread returns the spread of a figure over a result's runs. Runs counts those that have the figure.
func (r *Result) Spread(f Figure) Spread {
	var values []float64
	for i := range r.Runs {
		if v, ok := figure(&r.Runs[i], f); ok {
			values = append(values, v)
		}
	}
	return SpreadOf(values)
}

// Share returns the median of the bounded figure as a fraction of Bound, or false if there is no bound.
func (r *Result) Share() (float64, bool) {
	if r.Bound == nil || r.Bound.Value <= 0 {
		return 0, false
	}
	s := r.Spread(r.Bound.Of)
	return s.Median / r.Bound.Value, s.Runs > 0
}

// Failed returns the number of failed operations and of all operations, over all runs.
func (r *Result) Failed() (failed, all uint64) {
	for i := range r.Runs {
		failed += r.Runs[i].Failed
		all += r.Runs[i].Ended + r.Runs[i].Failed
	}
	return failed, all
}

// figure returns a figure of a run, or false if the run doesn't have it.
func figure(m *load.Measure, f Figure) (float64, bool) {
	seconds, ops := m.Window.Seconds(), float64(m.Ended)
	switch f {
	case Rate:
		return m.Rate(), seconds > 0 && (m.Latency != nil || m.Ended > 0)
	case ByteRate:
		return over(float64(m.Bytes), seconds)
	case P50, P99:
		return latency(m, f)
	case CPUPerOp, CPUShare:
		return usage(m.Usage.CPU, 1e-9, pick(f == CPUPerOp, ops, seconds))
	case WritePerOp:
		return usage(m.Usage.Written, 1, ops)
	case DeviceWritePerOp:
		return usage(m.Usage.DeviceWritten, 1, ops)
	case FlushRate, FlushPerOp:
		return usage(m.Usage.Flushes, 1, pick(f == FlushPerOp, ops, seconds))
	case DeviceRate:
		return usage(m.Usage.DeviceFlushes, 1, seconds)
	case Peak:
		return usage(m.Usage.Peak, 1, 1)
	case AllocPerOp:
		return usage(m.Usage.Allocations, 1, ops)
	}
	v, ok := m.Values[string(f)]
	return v, ok
}

func pick(first bool, a, b float64) float64 {
	if first {
		return a
	}
	return b
}

func over(v, per float64) (float64, bool) {
	if per <= 0 {
		return 0, false
	}
	return v / per, true
}

func usage[T ~int64 | ~uint64](v *T, unit, per float64) (float64, bool) {
	if v == nil {
		return 0, false
	}
	return over(float64(*v)*unit, per)
}

// latency returns a percentile over all kinds of operations. If there are several kinds, it merges
// their histograms.
func latency(m *load.Measure, f Figure) (float64, bool) {
	all := make([]load.Latency, 0, len(m.Latency))
	for _, l := range m.Latency {
		all = append(all, l)
	}
	if len(all) == 0 {
		return 0, false
	}
	l := all[0]
	if len(all) > 1 {
		var err error
		if l, err = load.MergeLatencies(all); err != nil {
			return 0, false
		}
	}
	if f == P50 {
		return l.P50.Seconds(), l.Count > 0
	}
	return l.P99.Seconds(), l.Count > 0
}

// Latency merges a result's histograms of all runs and all kinds of operations. It returns the zero
// Latency if there are none.
func (r *Result) Latency() load.Latency {
	var all []load.Latency
	for i := range r.Runs {
		for _, l := range r.Runs[i].Latency {
			all = append(all, l)
		}
	}
	l, err := load.MergeLatencies(all)
	if err != nil {
		return load.Latency{}
	}
	return l
}

// Find returns a result, or nil.
func (r *Report) Find(system, workload string, shape load.Shape, point Point) *Result {
	for _, x := range r.Results {
		if x.System == system && x.Workload == workload && x.Shape == shape && x.Point == point {
			return x
		}
	}
	return nil
}

// Ratio returns the median, over the rounds, of the ratio between the first system's figure and
// another's. Above 1 means that the first is ahead, whether higher or lower values are better. Each
// ratio is taken within one round, because a machine's speed drifts. Ratio returns false if the two
// were not both measured.
func (r *Report) Ratio(of *Result, first string, f Figure) (float64, bool) {
	ours := r.Find(first, of.Workload, of.Shape, of.Point)
	if ours == nil || ours == of {
		return 0, false
	}
	if lessIsBetter(f) {
		ours, of = of, ours
	}
	s := SpreadOf(ratios(ours, of, f))
	return s.Median, s.Runs > 0
}

func lessIsBetter(f Figure) bool {
	switch f {
	case Rate, ByteRate, PutsAlone, PutsInLoad, PutsInDelete:
		return false
	}
	return true
}

// Limit returns the median of a machine limit over the rounds, or 0 if it was not measured.
func (r *Report) Limit(name string) (limits.Limit, Spread) {
	var found limits.Limit
	var values []float64
	for _, round := range r.Limits {
		for _, l := range round {
			if l.Name == name {
				found = l
				values = append(values, l.Value)
			}
		}
	}
	return found, SpreadOf(values)
}
