package units

import (
	"errors"
	"math"
	"regexp"
	"strings"
	"time"
)

var errDuration = errors.New("expected a time such as 300ms, 1m30s or 7d")

// durationTerm matches the first number and unit of a duration.
var durationTerm = regexp.MustCompile(`^([0-9.]+) *(\pL+) *`)

// Duration parses what time.ParseDuration does, and also days of 24 hours, weeks, spaces and the
// units' names: 1d12h, "2 weeks". Months and years have no fixed length, and are refused.
func Duration(text string) (time.Duration, error) {
	text = strings.Trim(text, " \t\r\n")
	if d, err := time.ParseDuration(text); err == nil {
		return d, nil
	}
	text, negative := strings.CutPrefix(text, "-")
	if text == "" {
		return 0, errDuration
	}
	var total time.Duration
	for text != "" {
		term := durationTerm.FindStringSubmatch(text)
		if term == nil {
			return 0, errDuration
		}
		unit, factor := goUnit(term[2])
		d, err := time.ParseDuration(term[1] + unit)
		if err != nil || d > (math.MaxInt64-total)/factor {
			return 0, errDuration
		}
		total += d * factor
		text = text[len(term[0]):]
	}
	if negative {
		return -total, nil
	}
	return total, nil
}

// goUnit expresses a unit as a multiple of one that package time knows. An M is not taken for an m,
// because it may mean months.
func goUnit(name string) (unit string, factor time.Duration) {
	switch strings.ToLower(name) {
	case "w", "week", "weeks":
		return "h", 7 * 24
	case "d", "day", "days":
		return "h", 24
	case "h", "hr", "hrs", "hour", "hours":
		return "h", 1
	case "min", "mins", "minute", "minutes":
		return "m", 1
	case "s", "sec", "secs", "second", "seconds":
		return "s", 1
	}
	return name, 1
}
