package table

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// A table has its migrations in one order, which their records show. A version may lack the last ones, or add some at
// the end. Any other would give stores different rows, or run a migration again under another name.

// RetireMigration takes the place of a migration that has finished, so that you can delete its function, and returns t.
// Declare it once [Prepare] has run the migration in every store, after the last older program has stopped for good.
//
// This program can't read a row that still needs the migration. Gets of that row, and queries, then fail with
// ErrEncodingMismatch. RetireMigration panics as [Table.Migrate] does.
func (t *Table[K, V]) RetireMigration(name string) *Table[K, V] {
	t.core.addMigration(retired(name, "declare it with its function, and call Prepare"))
	return t
}

func retired(name, remedy string) migration {
	return migration{
		name:    name,
		refusal: fmt.Errorf("%w: a row has not had the migration %s; %s", ErrEncodingMismatch, name, remedy),
	}
}

// checkOrder fails if the declared migrations contradict the recorded ones. It counts a retired migration that the
// store has skipped as done in s.
func (t *core) checkOrder(from source, s migrationState) error {
	declared := t.declaredMigrations()
	isRetired := func(i int) bool { return declared[i].refusal != nil }
	known, agree := s.records.Agree(namesOf(declared), isRetired)
	if !agree {
		return t.orderError(s.records.Order(), declared)
	}
	for i, m := range declared {
		if !isRetired(i) || s.records[m.name].IsRecorded() {
			continue
		}
		if i < known { // The store has had a later one, so it is too late for this one.
			s.records[m.name] = finished
		} else if empty, err := isEmpty(from, t.rows); !empty || err != nil {
			return cmp.Or(err, fmt.Errorf("table %s: %w", t.name, m.refusal))
		}
	}
	return nil
}

// orderError shows the declarations that agree with the order.
func (t *core) orderError(order []string, declared []migration) error {
	calls := map[string]string{}
	names := slices.Clone(order)
	for _, m := range declared {
		calls[m.name] = fmt.Sprintf("Migrate(%q, ...)", m.name)
		if m.refusal != nil {
			calls[m.name] = fmt.Sprintf("RetireMigration(%q)", m.name)
		} else if m.convert != nil {
			calls[m.name] = fmt.Sprintf("Convert(%q, ...)", m.name)
		}
		if !slices.Contains(order, m.name) {
			names = append(names, m.name)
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
		"%sdeclare %s", t.name, ErrEncodingMismatch, strings.Join(order, ", "), advice, strings.Join(needed, ", "))
}
