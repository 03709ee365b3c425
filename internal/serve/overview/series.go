package overview

import "time"

const (
	// window is how long rates are kept.
	window = 2 * time.Minute
	// maxGap is the longest time between two samples that count as consecutive.
	maxGap = 4 * time.Second
	// recent is the period over which the current rate is averaged.
	recent = 2500 * time.Millisecond
)

// sample is a rate, per second.
type sample struct {
	at   time.Time
	rate float64
}

// series are the rates of the last window.
type series []sample

func (s *series) add(at time.Time, rate float64) {
	old := 0
	for old < len(*s) && at.Sub((*s)[old].at) > window {
		old++
	}
	*s = append((*s)[:copy(*s, (*s)[old:])], sample{at, rate})
}

// now returns the current rate, or 0 if there is none.
func (s series) now(at time.Time) float64 {
	sum, n := 0.0, 0
	for i := len(s) - 1; i >= 0 && at.Sub(s[i].at) <= recent; i-- {
		sum += s[i].rate
		n++
	}
	if n == 0 {
		return 0
	}
	return sum / float64(n)
}

// last returns the newest rate, or 0 if there is none.
func (s series) last() float64 {
	if len(s) == 0 {
		return 0
	}
	return s[len(s)-1].rate
}

// counter derives rates from an increasing value.
type counter struct {
	series
	at    time.Time
	value uint64
}

// note records the value at a time. A lower value than the last means that the counter was reset.
func (c *counter) note(at time.Time, value uint64) {
	passed := at.Sub(c.at)
	if passed <= 0 {
		return
	}
	if passed <= maxGap && value >= c.value {
		c.add(at, float64(value-c.value)/passed.Seconds())
	}
	c.at, c.value = at, value
}
