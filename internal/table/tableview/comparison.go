package tableview

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"time"
)

// kinds is a set of the types that a field has.
type kinds uint8

const (
	textKind kinds = 1 << iota
	numberKind
	boolKind
	timeKind
	objectKind

	anyKind = textKind | numberKind | boolKind | timeKind | objectKind
)

// expectations has the value that a condition needs for each kind. Text takes any.
var expectations = []struct {
	kind kinds
	text string
}{
	{numberKind, "a number"}, {boolKind, "true or false"},
	{timeKind, "a date or time such as 2026-01-02 or 2026-01-02 15:04"},
	{objectKind, "a path to one of its own fields, as in address.city=Oslo,"},
}

// comparison applies a condition to rows, and keeps what they show about its field.
type comparison struct {
	condition
	// recorded has the field's kinds in the catalog, or anyKind. seen has those in the rows so far.
	recorded, seen kinds
	// known is set once the catalog or a row has had the field, and met once a row has met the condition.
	known, met bool
	// reached is set if the last row has the field, and omitted once a row has not.
	reached, omitted bool
	// near is a row's value that almost matches, as it is printed, or "".
	near string
}

// onlyText reports whether the value can only match text. Go's quotes ask for that where the field can be text.
func (c *comparison) onlyText() bool { return c.quote == `"` && c.recorded&textKind != 0 }

func (c *comparison) isNull() bool { return c.value == "null" && c.quote == "" }

// checkKinds fails if the value can't be of any of a field's kinds.
func (c *comparison) checkKinds(field kinds) error {
	possible := textKind
	if _, err := strconv.ParseFloat(c.value, 64); err == nil {
		possible |= numberKind
	}
	if strings.EqualFold(c.value, "true") || strings.EqualFold(c.value, "false") {
		possible |= boolKind
	}
	if c.period.length > 0 {
		possible |= timeKind
	}
	switch {
	case field == 0, c.isNull():
		return nil
	case field&possible == 0:
	case c.onlyText() && field&(textKind|timeKind) == 0:
		return invalid("where", "the field %.80q has no text, so expected %.80q without quotes", c.path, c.value)
	default:
		return nil
	}
	var expected []string
	for _, e := range expectations {
		if field&e.kind != 0 {
			expected = append(expected, e.text)
		}
	}
	return invalid("where", "expected %s for the field %.80q, found %.80q",
		strings.Join(expected, ", or "), c.path, c.value)
}

// examine reports whether a decoded row meets the condition.
func (c *comparison) examine(row any) bool {
	c.reached = false
	holds := c.holds(row, c.path)
	c.met = c.met || holds
	c.known = c.known || c.reached
	c.omitted = c.omitted || !c.reached
	return holds
}

// holds reports whether the field at a path in value is equal to the condition's. Any element of a list will do.
func (c *comparison) holds(value any, path string) bool {
	c.reached = c.reached || path == ""
	switch v := value.(type) {
	case []any:
		return slices.ContainsFunc(v, func(element any) bool { return c.holds(element, path) })
	case map[string]any:
		if path == "" {
			c.seen |= objectKind
		}
		for name, field := range v { // A name may have dots itself.
			rest, found := strings.CutPrefix(path, name)
			if found && (rest == "" || rest[0] == '.') && c.holds(field, strings.TrimPrefix(rest, ".")) {
				return true
			}
		}
		return false
	}
	return path == "" && c.equals(value)
}

func (c *comparison) equals(scalar any) bool {
	switch v := scalar.(type) {
	case string:
		return c.equalsText(v)
	case json.Number:
		c.seen |= numberKind
		return !c.onlyText() && isSameNumber(string(v), c.value)
	case bool:
		c.seen |= boolKind
		return !c.onlyText() && strings.EqualFold(strconv.FormatBool(v), c.value)
	}
	if strings.EqualFold(c.value, "null") || c.value == "nil" {
		c.near = "null"
	}
	return c.isNull()
}

// equalsText is equals for a string, which is also how JSON has a time.
func (c *comparison) equalsText(text string) bool {
	if text == c.value {
		return true
	}
	if strings.EqualFold(strings.TrimSpace(text), c.value) {
		c.near = strconv.Quote(text)
	}
	t, err := time.Parse(time.RFC3339Nano, text)
	if err != nil {
		c.seen |= textKind
		return false
	}
	mayBeTime := c.recorded&timeKind != 0
	if mayBeTime {
		c.seen |= timeKind
	}
	if c.period.length == 0 {
		return false
	}
	if t.Truncate(time.Second).Equal(c.period.start) || strings.HasPrefix(text, c.value) {
		c.near = text
	}
	isInstant := c.period.length == time.Nanosecond
	return !c.onlyText() && (mayBeTime || isInstant) && c.period.contains(t)
}

// isSameNumber compares integers exactly, and other numbers as float64s.
func isSameNumber(a, b string) bool {
	const maxExact = 1 << 53
	first, errA := strconv.ParseFloat(a, 64)
	second, errB := strconv.ParseFloat(b, 64)
	if errA != nil || errB != nil || first != second {
		return false
	}
	if (-maxExact < first && first < maxExact) || strings.ContainsAny(a, ".eE") {
		return true
	}
	return a == strings.TrimPrefix(b, "+")
}
