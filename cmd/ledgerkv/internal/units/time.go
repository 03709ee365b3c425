package units

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"regexp"
	"strings"
	"time"
)

// TimeHelp is the part of its help that every flag for a time has.
const TimeHelp = `such as 14:00 (today, in this machine's zone), 2026-03-01T09:30:00Z or "10m ago"`

var errTime = errors.New("expected a time with its zone, such as 2026-03-01T09:30:00Z or " +
	`"2026-03-01 10:30 +01", an age such as "2d ago", or a time of today such as 14:00`)

// timestamp matches an optional date, hours and minutes, optional seconds, and an optional zone. Go prints the zone's
// name after its offset.
var timestamp = regexp.MustCompile(`^(?:(\d{4}-\d\d-\d\d)[T ])?(\d?\d:\d\d)(:\d\d(?:[.,]\d+)?)? ?` +
	`(Z|UTC|GMT|([+-]\d\d)(?::?(\d\d))?(?: [A-Z]{3,5})?)?$`)

// otherLayouts are those of date -u, date -R and HTTP.
var otherLayouts = []string{
	"Mon Jan 2 15:04:05 UTC 2006", "Mon, 2 Jan 2006 15:04:05 -0700", "Mon, 2 Jan 2006 15:04:05 GMT",
}

// parseTime parses an age before now, such as 10m or "2d ago", a date and a time with a zone (Z, UTC, +09, +0900 or
// +09:00), or a time of today, such as 14:00 or "14:00 UTC". It refuses a date without a zone, and ambiguous names such
// as CST, because a guess would restore the wrong hour. today reports that the text has no date.
func parseTime(text string, now time.Time) (t time.Time, today bool, err error) {
	text = strings.Join(strings.Fields(text), " ")
	written, ago := strings.CutSuffix(text, "ago")
	if age, err := Duration(written); err == nil && (age > 0 || (age == 0 && ago)) {
		return now.Add(-age).Round(0), false, nil
	}
	for _, layout := range otherLayouts {
		if t, err := time.Parse(layout, text); err == nil {
			return t, false, nil
		}
	}
	m := timestamp.FindStringSubmatch(strings.ToUpper(text))
	if m == nil {
		return time.Time{}, false, errTime
	}
	date, clock, zone := m[1], m[2]+cmp.Or(m[3], ":00"), ""
	switch {
	case m[5] != "":
		zone = m[5] + ":" + cmp.Or(m[6], "00")
	case m[4] != "":
		zone = "Z"
	}
	if date == "" {
		t, err = timeOfToday(clock, zone, now)
		return t, true, err
	}
	if t, err = time.Parse(time.RFC3339, date+"T"+clock+zone); err != nil {
		return time.Time{}, false, errTime
	}
	return t, false, nil
}

// timeOfToday completes a time of day with today's date in its zone, which is that of now by default. It refuses a time
// that is yet to come: that is more likely a mistake about the zone than a wish to go back to yesterday.
func timeOfToday(clock, zone string, now time.Time) (time.Time, error) {
	localZone := now.Format("-07:00")
	t, err := time.Parse("15:04:05Z07:00", clock+cmp.Or(zone, localZone))
	if err != nil {
		return time.Time{}, errTime
	}
	_, offset := t.Zone()
	fixed := time.FixedZone("", offset)
	year, month, day := now.In(fixed).Date()
	t = time.Date(year, month, day, t.Hour(), t.Minute(), t.Second(), t.Nanosecond(), fixed)
	_, atMidnight := time.Date(year, month, day, 0, 0, 0, 0, now.Location()).Add(-time.Second).Zone()
	switch {
	case zone == "" && atMidnight != offset:
		return time.Time{}, fmt.Errorf("the clocks have changed today, so add the zone, as in %q", clock+" "+localZone)
	case t.After(now):
		return time.Time{}, fmt.Errorf("expected a time in the past, but it is only %s; add the date or the zone, "+
			`as in "2026-03-01 14:00 +01"`, now.In(fixed).Format("15:04:05 -07:00"))
	}
	return t, nil
}

// TimeValue is a flag that holds a point in time. All flags for a time have this type.
type TimeValue struct {
	time.Time
	// AllowEpoch accepts times up to 1970. They are refused by default, because they come from unset variables, and a
	// restore would take the zero time for the latest state.
	AllowEpoch bool
	// Today reports that the flag was given without a date.
	Today bool
}

// Define declares the flag. Its help begins with purpose, such as "start at", and names byDefault unless that is empty.
func (v *TimeValue) Define(flags *flag.FlagSet, name, purpose, byDefault string) {
	usage := purpose + " this `time`, " + TimeHelp
	if byDefault != "" {
		usage += " (default " + byDefault + ")"
	}
	flags.Var(v, name, usage)
}

// String implements flag.Value.
func (v *TimeValue) String() string {
	if v.IsZero() {
		return ""
	}
	return v.Format(time.RFC3339Nano)
}

// Set implements flag.Value.
func (v *TimeValue) Set(text string) (err error) {
	v.Time, v.Today, err = parseTime(text, time.Now())
	if err == nil && v.Unix() <= 0 && !v.AllowEpoch {
		return errTime
	}
	return err
}
