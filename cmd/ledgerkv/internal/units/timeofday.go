package units

import (
	"fmt"
	"regexp"
	"strings"
	"time"
)

// timeOfDay matches hours and minutes with optional seconds, and whatever follows them.
var timeOfDay = regexp.MustCompile(`^(\d?\d:\d\d)(:\d\d(?:[.,]\d+)?)? ?(.*)$`)

// TimeOrToday is [Time], but also takes a time of today without its date, such as 14:00 or "14:00 UTC". Without a
// zone, that of now applies. It refuses a time that is yet to come: that is more likely a mistake about the zone
// than a wish to go back to yesterday.
func TimeOrToday(text string, now time.Time) (time.Time, error) {
	m := timeOfDay.FindStringSubmatch(strings.Join(strings.Fields(text), " "))
	if m == nil {
		return Time(text, now)
	}
	zone := m[3]
	if zone == "" {
		zone = now.Format("-07:00")
	}
	// The date depends on the zone, which only a first reading shows.
	t, err := Time(now.Format(time.DateOnly)+" "+m[1]+m[2]+" "+zone, now)
	if err != nil {
		return time.Time{}, fmt.Errorf("%w, or a time of today such as 14:00", err)
	}
	_, offset := t.Zone()
	year, month, day := now.In(time.FixedZone("", offset)).Date()
	t = time.Date(year, month, day, t.Hour(), t.Minute(), t.Second(), t.Nanosecond(), time.FixedZone("", offset))
	_, atMidnight := time.Date(year, month, day, 0, 0, 0, 0, now.Location()).Add(-time.Second).Zone()
	switch {
	case m[3] == "" && atMidnight != offset:
		return time.Time{}, fmt.Errorf("the clocks have changed today, so add the zone, as in %q", m[1]+m[2]+" "+zone)
	case t.After(now):
		return time.Time{}, fmt.Errorf("expected a time in the past, but it is only %s; add the date or the zone, "+
			`as in "2026-03-01 14:00 +01"`, now.In(t.Location()).Format("15:04:05 -07:00"))
	}
	return t, nil
}

// TodayValue is a [TimeValue] that also takes a time of today. A command that uses it must print the time it has used.
type TodayValue struct{ TimeValue }

// Set implements flag.Value.
func (v *TodayValue) Set(text string) (err error) {
	v.Time, err = TimeOrToday(text, time.Now())
	if err == nil && v.Unix() <= 0 {
		return ErrTime
	}
	return err
}
