package config

import (
	"errors"
	"fmt"
	"iter"
	"net"
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/ledgerkv/ledgerkv/examples/broker/internal/names"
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

// separators can't be part of the name of a cluster or a broker group:
//   - A slash joins the two in the name of the LedgerKV cluster, which must belong to one pair only.
//   - The routes of ordered topics have the form "broker-a:8;broker-b:8".
//   - The official Go client splits tables of queues at JSON's punctuation instead of parsing them.
const separators = `/:;,"\{}[]`

// takeRouteName takes the name of a cluster or a broker group, such as ROOM@NAME for RocketMQ's
// allocation of queues by machine room. The name is used unchanged everywhere.
func takeRouteName(to *string, v string) error {
	unfit := func(c rune) bool {
		// JSON replaces all invalid UTF-8 with RuneError, which would give two groups one name.
		return c == utf8.RuneError || c == ' ' || !unicode.IsPrint(c) || strings.ContainsRune(separators, c)
	}
	if v == "" || len(v) > names.MaxClient || strings.ContainsFunc(v, unfit) {
		return fmt.Errorf("expected letters, digits and punctuation other than %s, in 1 to %d bytes of UTF-8",
			separators, names.MaxClient)
	}
	*to = v
	return nil
}

var nodeIDs = regexp.MustCompile(`^[\w.-]{1,255}$`)

func takeNodeID(to *string, v string) error {
	if !nodeIDs.MatchString(v) {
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
