package stream

import (
	"fmt"
	"time"
)

// Schedule yields the ticks of a periodic job; see [Typed.Periodic]. The schedules of
// github.com/robfig/cron implement it.
type Schedule interface {
	// Next returns the first tick after t, or the zero time if there is none. t is in UTC, so that
	// replicas in different time zones agree. It may lie in the past. Another result for the same t
	// counts as a change of the schedule.
	Next(t time.Time) time.Time
}

// Every returns the schedule whose ticks are the multiples of interval since the zero time, so that
// they don't depend on when a replica has started. Every(time.Hour) ticks on the hour, and
// Every(24*time.Hour) at midnight UTC. [Typed.Periodic] refuses an interval that is not positive.
func Every(interval time.Duration) Schedule { return every(interval) }

type every time.Duration

// Next implements Schedule.
func (e every) Next(t time.Time) time.Time { return t.Truncate(time.Duration(e)).Add(time.Duration(e)) }

// nextTick calls Next, and refuses an answer that would repeat a tick or never let the caller sleep.
func nextTick(s Schedule, after time.Time) (time.Time, error) {
	tick := s.Next(after.UTC())
	if !tick.IsZero() && !tick.After(after) {
		problem := invalid("schedule", "expected a tick after %v, found %v", after.UTC(), tick)
		return time.Time{}, fmt.Errorf("%w: %w", errBadJob, problem)
	}
	return tick, nil
}

// mayTickAt reports whether a schedule can have a tick at t. One that counts from its argument can at any time.
func mayTickAt(s Schedule, t time.Time) bool {
	next := s.Next(t.UTC()) // first, because a schedule may take its first argument for the last tick
	return !s.Next(t.UTC().Add(-time.Nanosecond)).Equal(next)
}

// latestTick returns the latest tick in (last, now], or the zero time. It bisects the interval, because a
// long downtime can have billions of ticks.
func latestTick(s Schedule, last, now time.Time) (latest time.Time, _ error) {
	// No tick that follows high is due. The first two probes settle the usual case of one due tick.
	low, high := last, now
	for probes, probe := 0, last; probe.Before(high); probes++ {
		tick, err := nextTick(s, probe)
		if err != nil {
			return time.Time{}, err
		}
		if tick.IsZero() || tick.After(now) {
			high = probe
		} else {
			latest = tick
			low = tick
		}
		probe = low
		if probes > 0 && low.Before(high) {
			probe = low.Add(high.Sub(low) / 2)
		}
	}
	return latest, nil
}
