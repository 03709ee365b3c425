package tableview

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

const (
	// maxConditions limits the conditions of a Filter, and maxConditionBytes the size of each.
	maxConditions     = 16
	maxConditionBytes = 4096
)

// Filter selects rows by the values of their fields. It is not safe for concurrent use.
type Filter struct {
	t           *Table
	comparisons []comparison
	maxBytes    int
	// decoded is set once a row has been examined, and names has the outermost fields of the first such row.
	decoded bool
	names   []string
}

// Filter returns the filter that requires all conditions. Each is FIELD=VALUE or FIELD==VALUE. FIELD is a path such as
// address.city or items[].price. VALUE is read as the field's type, and may be in single quotes or a quoted Go string.
// Filter fails with a *model.InvalidError for a malformed condition, or if the catalog records fields and lacks FIELD
// or has another type for it. maxBytes limits the rows that the filter decodes, and their JSON.
func (t *Table) Filter(conditions []string, maxBytes int) (*Filter, error) {
	if len(conditions) > maxConditions {
		return nil, invalid("where", "expected at most %d conditions, found more", maxConditions)
	}
	f := &Filter{t: t, maxBytes: maxBytes}
	for _, text := range conditions {
		parsed, err := parseCondition(text)
		if err != nil {
			return nil, err
		}
		c := comparison{condition: parsed, recorded: anyKind}
		if c.known, err = t.fields.has(t.Name, c.path); err != nil {
			return nil, err
		}
		if c.known && (t.Codec == "msgpack" || t.Codec == "json") { // Another codec may store a type in any way.
			c.recorded = t.fields[c.path].kinds
		}
		if err := c.checkKinds(c.recorded); err != nil {
			return nil, err
		}
		f.comparisons = append(f.comparisons, c)
	}
	return f, nil
}

// Match reports whether a row meets all conditions. It fails if it would have to decode the row, and can't.
func (f *Filter) Match(row Row) (bool, error) {
	switch {
	case len(f.comparisons) == 0:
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
	if object, ok := value.(map[string]any); ok && !f.decoded {
		f.names = slices.Sorted(maps.Keys(object))
	}
	f.decoded = true
	all := true
	for i := range f.comparisons {
		all = f.comparisons[i].examine(value) && all
	}
	return all, nil
}

// HasDecoded reports whether Match has seen the fields of any row.
func (f *Filter) HasDecoded() bool { return f.decoded }

// Mistake returns a *model.InvalidError if the rows that Match has decoded show what the catalog could not: that none
// of them has a condition's field, or has it with the type of the condition's value.
func (f *Filter) Mistake() error {
	for _, c := range f.comparisons {
		if f.decoded && !c.known {
			return invalid("where", "none of the rows that were read has the field %.80q; the first has %s",
				c.path, listOfFields(f.names))
		}
		if err := c.checkKinds(c.seen); err != nil && !c.met {
			return err
		}
	}
	return nil
}

// Hint returns the likely reason why no row has met one of the conditions, or "". The filter may still be as intended.
func (f *Filter) Hint() string {
	for _, c := range f.comparisons {
		if !f.decoded || c.met {
			continue
		}
		start := fmt.Sprintf("no row has exactly %.80q in the field %.80q", c.value, c.path)
		switch {
		case c.near != "":
			return fmt.Sprintf("%s, but one has %.80s", start, c.near)
		case c.quote == "" && c.period.length == 0 && resemblesSyntax(c.value):
			return start + "; a condition is one FIELD=VALUE, without patterns or other operators"
		case c.omitted && slices.Contains([]string{"", "0", "false", "null"}, strings.ToLower(c.value)):
			return start + ", but some omit the field"
		}
	}
	return ""
}

// resemblesSyntax reports whether a value may have been meant as a pattern, an operator or a further condition.
func resemblesSyntax(value string) bool { return strings.ContainsAny(value, "=<>~*%'‘“`| ") }
