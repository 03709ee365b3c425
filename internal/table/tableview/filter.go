package tableview

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	// maxConditions limits the conditions of a Filter, and maxConditionBytes the size of each.
	maxConditions     = 16
	maxConditionBytes = 4096
)

// Filter selects rows by the values of their fields. It is not safe for concurrent use.
type Filter struct {
	t          *Table
	conditions []condition
	maxBytes   int
	// decoded is set once a row has been examined.
	decoded bool
}

// condition is FIELD=VALUE.
type condition struct {
	path, value string
	// quoted is set if the value can only be a string.
	quoted bool
	// known is set once the catalog or a row has had the field.
	known bool
}

// Filter returns the filter that requires all conditions. Each is FIELD=VALUE. FIELD is a path such as address.city or
// items[].price, and a VALUE that starts with a double quote is a quoted Go string. It fails with a
// *model.InvalidError for a malformed condition, or if the catalog records fields and lacks FIELD. maxBytes limits
// the rows that the filter decodes, and their JSON.
func (t *Table) Filter(conditions []string, maxBytes int) (*Filter, error) {
	if len(conditions) > maxConditions {
		return nil, invalid("where", "expected at most %d conditions, found %d", maxConditions, len(conditions))
	}
	f := &Filter{t: t, maxBytes: maxBytes}
	for _, text := range conditions {
		c, err := parseCondition(text)
		if err != nil {
			return nil, err
		}
		if c.known, err = t.fields.has(t.Name, c.path); err != nil {
			return nil, err
		}
		f.conditions = append(f.conditions, c)
	}
	return f, nil
}

func parseCondition(text string) (condition, error) {
	if len(text) > maxConditionBytes {
		return condition{}, invalid("where", "expected at most %d bytes, found %d", maxConditionBytes, len(text))
	}
	path, value, found := strings.Cut(text, "=")
	if !found || path == "" {
		return condition{}, invalid("where", "expected FIELD=VALUE, found %.80q", text)
	}
	c := condition{path: strings.ReplaceAll(path, "[]", ""), value: value, quoted: strings.HasPrefix(value, `"`)}
	if !c.quoted {
		return c, nil
	}
	var err error
	if c.value, err = strconv.Unquote(value); err != nil {
		return condition{}, invalid("where", "expected a quoted Go string, found %.80q", value)
	}
	return c, nil
}

// SplitConditions splits a line at the spaces outside of quoted values.
func SplitConditions(line string) (conditions []string) {
	for {
		if line = strings.TrimLeft(line, " "); line == "" {
			return conditions
		}
		word, _, _ := strings.Cut(line, " ")
		if path, value, _ := strings.Cut(word, "="); strings.HasPrefix(value, `"`) {
			if quoted, err := strconv.QuotedPrefix(line[len(path)+1:]); err == nil {
				word = path + "=" + quoted
			}
		}
		conditions = append(conditions, word)
		line = line[len(word):]
	}
}

// Match reports whether a row meets all conditions. It fails if it would have to decode the row, and can't.
func (f *Filter) Match(row Row) (bool, error) {
	switch {
	case len(f.conditions) == 0:
		return true, nil
	case row.Item.ModRevision == 0:
		return false, errors.New(row.Problem)
	case len(row.Item.Value) > f.maxBytes:
		return false, fmt.Errorf("it has more than %d bytes", f.maxBytes)
	}
	data, err := f.t.JSON(row.Item.Value, f.maxBytes)
	if err != nil {
		return false, err
	}
	if data == nil {
		return false, errors.New("it is neither MessagePack nor a JSON object, so its fields are unknown")
	}
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber() // A float64 would confuse large IDs.
	var value any
	if err := decoder.Decode(&value); err != nil {
		return false, err
	}
	f.decoded = true
	all := true
	for i := range f.conditions {
		all = f.conditions[i].holds(value, f.conditions[i].path) && all
	}
	return all, nil
}

// Unseen returns a *model.InvalidError if a field is neither in the catalog nor in any row that Match has decoded.
func (f *Filter) Unseen() error {
	for _, c := range f.conditions {
		if f.decoded && !c.known {
			return invalid("where", "none of the rows that were read has the field %.80q", c.path)
		}
	}
	return nil
}

// holds reports whether the field at a path in value is equal to the condition's. Any element of a list will do.
func (c *condition) holds(value any, path string) bool {
	c.known = c.known || path == ""
	switch v := value.(type) {
	case []any:
		return slices.ContainsFunc(v, func(element any) bool { return c.holds(element, path) })
	case map[string]any:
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

func (c *condition) equals(scalar any) bool {
	if text, ok := scalar.(string); ok {
		return text == c.value || (!c.quoted && isSameTime(text, c.value))
	}
	if c.quoted {
		return false
	}
	switch v := scalar.(type) {
	case json.Number:
		return isSameNumber(string(v), c.value)
	case bool:
		return strconv.FormatBool(v) == c.value
	}
	return c.value == "null"
}

func isSameTime(a, b string) bool {
	first, err := time.Parse(time.RFC3339Nano, a)
	if err != nil {
		return false
	}
	second, err := time.Parse(time.RFC3339Nano, b)
	return err == nil && first.Equal(second)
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
	return a == b
}
