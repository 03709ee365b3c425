package tableview

import (
	"regexp"
	"strconv"
	"strings"
	"time"
)

// condition is FIELD=VALUE.
type condition struct {
	path, value string
	// quote is the character that has enclosed the value, or "".
	quote string
	// period is what the value means as a time. It is zero if the value is not one.
	period period
}

// quotes has the closing quote of each opening one besides Go's. A phone's keyboard types the curved ones.
var quotes = map[string]string{"'": "'", "‘": "’", "“": "”"}

const operator = `[=<>]|[!~]=`

var (
	// conditionHead matches a condition up to its value.
	conditionHead = regexp.MustCompile(`^.*?(?:` + operator + `)[=<>]*`)
	// nextCondition matches the start of a later condition. Its first group separates the two, and its second is the
	// word between them.
	nextCondition = regexp.MustCompile(`(?i)(,?\s+(?:(and|&&|or|\|\|)\s+)?)[^\s=<>]+\s*(?:` + operator + `)`)
	// otherOperator captures an operator other than "=" in the text up to the first "=".
	otherOperator = regexp.MustCompile(`(?i)([!<>~:]=$|^[^=]*?([<>~:]+|\s(?:like|is|in|not|contains)\s)[^=]*$)`)
)

// SplitConditions splits a line where, outside of a quoted value, a space is followed by a field and an operator.
// A comma or "and" may precede that field.
func SplitConditions(line string) (conditions []string) {
	for line = strings.TrimSpace(line); line != ""; {
		end := len(conditionHead.FindString(line))
		if value := strings.TrimLeft(line[end:], " "); quotedLen(value) > 0 {
			end = len(line) - len(value) + quotedLen(value)
		}
		next := nextCondition.FindStringSubmatchIndex(line[end:])
		if next == nil || len(conditions) >= maxConditions { // Filter refuses any more.
			return append(conditions, line)
		}
		conditions = append(conditions, line[:end+next[2]])
		if next[4] >= 0 && isOr(line[end+next[4]:end+next[5]]) {
			conditions = append(conditions, "or") // parseCondition refuses it.
		}
		line = line[end+next[3]:]
	}
	return conditions
}

func isOr(word string) bool { return strings.EqualFold(word, "or") || word == "||" }

// quotedLen returns the length of the quoted value with which text begins, or 0.
func quotedLen(text string) int {
	if strings.HasPrefix(text, `"`) {
		quoted, _ := strconv.QuotedPrefix(text) // parseCondition reports the error.
		return len(quoted)
	}
	for opening, closing := range quotes {
		rest, found := strings.CutPrefix(text, opening)
		for found {
			_, rest, found = strings.Cut(rest, closing)
			if found && (rest == "" || rest[0] == ' ' || rest[0] == ',') { // Any other is an apostrophe.
				return len(text) - len(rest)
			}
		}
	}
	return 0
}

func parseCondition(text string) (c condition, err error) {
	if len(text) > maxConditionBytes {
		return c, invalid("where", "expected at most %d bytes, found %d", maxConditionBytes, len(text))
	}
	path, value, found := strings.Cut(text, "=")
	if other := unknownOperator(text[:len(text)-len(value)]); other != "" {
		return c, invalid("where", "unknown operator %.20q: expected FIELD=VALUE, and a row must meet all conditions",
			other)
	}
	c.path = strings.ReplaceAll(strings.TrimSpace(path), "[]", "")
	if !found || c.path == "" {
		return c, invalid("where", "expected FIELD=VALUE, found %.80q", text)
	}
	c.value, c.quote, err = unquote(strings.TrimPrefix(value, "="))
	c.period = parsePeriod(c.value)
	return c, err
}

// unknownOperator returns the operator other than "=" in a condition that is cut after its first "=", or "".
func unknownOperator(head string) string {
	if isOr(head) {
		return head
	}
	match := otherOperator.FindStringSubmatch(head)
	switch {
	case match == nil:
		return ""
	case match[2] != "":
		return strings.TrimSpace(match[2])
	}
	return match[1]
}

// unquote returns a value without the spaces and quotes around it, and its opening quote.
func unquote(typed string) (value, quote string, err error) {
	value = strings.TrimSpace(typed)
	switch {
	case value == "":
		return typed, "", nil
	case value[0] == '"':
		if value, err = strconv.Unquote(value); err != nil {
			return "", "", invalid("where", "expected a quoted Go string, found %.80q", typed)
		}
		return value, `"`, nil
	}
	for opening, closing := range quotes {
		rest, opens := strings.CutPrefix(value, opening)
		if inner, closes := strings.CutSuffix(rest, closing); opens && closes {
			return inner, opening, nil
		}
	}
	return value, "", nil
}

// period is the times from start on, for a length above 0.
type period struct {
	start  time.Time
	length time.Duration
}

func (p period) contains(t time.Time) bool {
	return !t.Before(p.start) && t.Before(p.start.Add(p.length))
}

// parsePeriod returns the day, minute, second or fraction of a second that text names, in UTC unless it has a zone.
// A time in RFC 3339, as rows are printed, is one instant.
func parsePeriod(text string) period {
	if t, err := time.Parse(time.RFC3339Nano, text); err == nil {
		return period{t, time.Nanosecond}
	}
	text = strings.TrimSuffix(text, " UTC")
	if t, err := time.Parse(time.DateOnly, text); err == nil {
		return period{t, 24 * time.Hour}
	}
	second := time.Second
	_, fraction, _ := strings.Cut(text, ".")
	for range len(fraction) - len(strings.TrimLeft(fraction, "0123456789")) {
		second = max(second/10, 1)
	}
	text = strings.Replace(text, "T", " ", 1)
	for clock, length := range map[string]time.Duration{" 15:04": time.Minute, " 15:04:05": second} {
		for _, zone := range []string{"", "Z07:00", " Z07:00", " -0700"} {
			if t, err := time.Parse(time.DateOnly+clock+zone, text); err == nil {
				return period{t, length}
			}
		}
	}
	return period{}
}
