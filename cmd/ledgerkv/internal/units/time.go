package units

import (
	"cmp"
	"errors"
	"regexp"
	"strings"
	"time"
)

// ErrTime is the error of Time.
var ErrTime = errors.New("expected a time with its zone, such as 2026-03-01T09:30:00Z or " +
	`"2026-03-01 10:30 +01", or an age such as "2d ago"`)

// timestamp matches a date, hours and minutes, optional seconds, and a zone. Go prints the zone's
// name after its offset.
var timestamp = regexp.MustCompile(`^(\d{4}-\d\d-\d\d)[T ](\d?\d:\d\d)(:\d\d(?:[.,]\d+)?)? ?` +
	`(?:Z|UTC|GMT|([+-]\d\d)(?::?(\d\d))?(?: [A-Z]{3,5})?)$`)

// otherLayouts are those of date -u, date -R and HTTP.
var otherLayouts = []string{
	"Mon Jan 2 15:04:05 UTC 2006", "Mon, 2 Jan 2006 15:04:05 -0700", "Mon, 2 Jan 2006 15:04:05 GMT",
}

// Time parses an age before now, such as 10m or "2d ago", or a date and a time with a zone: Z, UTC, +09,
// +0900 or +09:00. It refuses a missing zone and ambiguous names such as CST, because a guess would
// restore the wrong hour.
func Time(text string, now time.Time) (time.Time, error) {
	text = strings.Join(strings.Fields(text), " ")
	written, ago := strings.CutSuffix(text, "ago")
	if age, err := Duration(written); err == nil && (age > 0 || (age == 0 && ago)) {
		return now.Add(-age).Round(0), nil
	}
	if m := timestamp.FindStringSubmatch(strings.ToUpper(text)); m != nil {
		zone := "Z"
		if m[4] != "" {
			zone = m[4] + ":" + cmp.Or(m[5], "00")
		}
		if t, err := time.Parse(time.RFC3339, m[1]+"T"+m[2]+cmp.Or(m[3], ":00")+zone); err == nil {
			return t, nil
		}
	}
	for _, layout := range otherLayouts {
		if t, err := time.Parse(layout, text); err == nil {
			return t, nil
		}
	}
	return time.Time{}, ErrTime
}

// TimeValue is a flag that holds a point in time.
type TimeValue struct{ time.Time }

func (v *TimeValue) String() string {
	if v.IsZero() {
		return ""
	}
	return v.Format(time.RFC3339Nano)
}

// Set refuses times up to 1970, which come from unset variables. The zero time would mean the latest state.
func (v *TimeValue) Set(text string) (err error) {
	v.Time, err = Time(text, time.Now())
	if err == nil && v.Unix() <= 0 {
		return ErrTime
	}
	return err
}
