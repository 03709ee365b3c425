package config

import (
	"errors"
	"fmt"
	"iter"
	"net"
	"regexp"
	"strconv"
	"strings"
)

// listed returns the items of a list that is separated by semicolons.
func listed(v string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for part := range strings.SplitSeq(v, ";") {
			if part = strings.TrimSpace(part); part != "" && !yield(part) {
				return
			}
		}
	}
}

func takeInt(to *int, v string, least, most int) error {
	n, err := strconv.Atoi(v)
	if err != nil || n < least || n > most {
		return fmt.Errorf("expected a number from %d to %d", least, most)
	}
	*to = n
	return nil
}

// takePercent parses a percentage and stores it as a fraction from 0 to 1. Like the official
// broker, it clamps the percentage to [least, most].
func takePercent(to *float64, v string, least, most int) error {
	n := 0
	err := takeInt(&n, v, 0, 100)
	if err == nil {
		*to = float64(min(max(n, least), most)) / 100
	}
	return err
}

func takeBool(to *bool, v string) error {
	b, err := strconv.ParseBool(strings.ToLower(v))
	if err != nil {
		return errors.New("expected true or false")
	}
	*to = b
	return nil
}

// names matches the names that are safe in routes, which the official Go client splits without a
// JSON parser.
var names = regexp.MustCompile(`^[\w.-]{1,255}$`)

func takeName(to *string, v string) error {
	if !names.MatchString(v) {
		return errors.New("expected letters, digits, _, - and dots")
	}
	*to = v
	return nil
}

func takeAddress(to *string, v string) error {
	host, port, err := net.SplitHostPort(v)
	if err != nil || host == "" {
		return errors.New("expected host:port")
	}
	number := 0
	if err := takeInt(&number, port, 1, 65535); err != nil {
		return fmt.Errorf("the port: %w", err)
	}
	*to = v
	return nil
}

// nearest returns the known key with the smallest edit distance from key, and that distance. It
// ignores case.
func nearest(key string, others map[string]string) (near string, changes int) {
	changes = len(key) + 1
	try := func(known string) {
		d := distance(strings.ToLower(key), strings.ToLower(known))
		if d < changes || (d == changes && known < near) {
			near, changes = known, d
		}
	}
	for known := range keys {
		try(known)
	}
	for _, known := range securityKeys {
		try(known)
	}
	for known := range others {
		try(known)
	}
	return near, changes
}

// distance returns the edit (Levenshtein) distance between a and b.
func distance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			replaced := diagonal
			if a[i] != b[j] {
				replaced++
			}
			diagonal = row[j+1]
			row[j+1] = min(replaced, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(b)]
}

// takeNot is takeBool for a field that has the opposite meaning of its key.
func takeNot(to *bool, v string) error {
	value := false
	err := takeBool(&value, v)
	*to = !value
	return err
}
