package owed

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/ledgerkv/ledgerkv/internal/table/schema"
	"github.com/ledgerkv/ledgerkv/internal/table/source"
)

// A table has its migrations in one order, which their records show. A version may lack the last ones, or add some at
// the end. Any other would give stores different rows, or run a migration again under another name.

// checkOrder fails if the declared migrations contradict the recorded ones. It counts a retired migration that the
// store has skipped as done in s.
func (t *Table) checkOrder(from source.Source, s State) error {
	declared := t.schema.Migrations()
	isRetired := func(i int) bool { return declared[i].Refusal != nil }
	known, agree := s.records.Agree(migrationNames(declared), isRetired)
	if !agree {
		return t.orderError(s.records.Order(), declared)
	}
	for i, m := range declared {
		if !isRetired(i) || s.records[m.Name].IsRecorded() {
			continue
		}
		if i < known { // The store has had a later one, so it is too late for this one.
			s.records[m.Name] = finished
		} else if empty, err := source.IsEmpty(from, t.schema.Rows); !empty || err != nil {
			return cmp.Or(err, fmt.Errorf("table %s: %w", t.schema.Name, m.Refusal))
		}
	}
	return nil
}

// orderError shows the declarations that agree with the order.
func (t *Table) orderError(order []string, declared []schema.Migration) error {
	calls := map[string]string{}
	names := slices.Clone(order)
	for _, m := range declared {
		calls[m.Name] = fmt.Sprintf("Migrate(%q, ...)", m.Name)
		if m.Refusal != nil {
			calls[m.Name] = fmt.Sprintf("RetireMigration(%q)", m.Name)
		} else if m.Convert != nil {
			calls[m.Name] = fmt.Sprintf("Convert(%q, ...)", m.Name)
		}
		if !slices.Contains(order, m.Name) {
			names = append(names, m.Name)
		}
	}
	advice := ""
	needed := make([]string, len(names))
	for i, name := range names {
		needed[i] = cmp.Or(calls[name], fmt.Sprintf("RetireMigration(%q)", name))
		if calls[name] == "" {
			advice = "if you have renamed one, restore its name, since it would run again under another; otherwise "
		}
	}
	return fmt.Errorf("table %s: %w: the store has had the migrations (%s), and this version's contradict that order; "+
		"%sdeclare %s", t.schema.Name, schema.ErrEncodingMismatch,
		strings.Join(order, ", "), advice, strings.Join(needed, ", "))
}
