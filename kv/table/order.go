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

// isRecorded reports whether a row may have had the migration. The rehearsal of a conversion changes none.
func (p progress) isRecorded() bool { return p.Begun || p.Done || p.Rows > 0 }

// order returns the names of the recorded migrations. Those without a place come first, because a version can't add a
// migration without declaring them.
func (s migrationState) order() (names []string) {
	for name, r := range s.records {
		if r.isRecorded() {
			names = append(names, name)
		}
	}
	slices.SortFunc(names, func(x, y string) int {
		a := s.records[x]
		b := s.records[y]
		return cmp.Or(cmp.Compare(a.Place, b.Place), cmp.Compare(a.Began, b.Began),
			cmp.Compare(a.revision, b.revision), cmp.Compare(x, y))
	})
	return names
}

// checkOrder fails if the declared migrations contradict the recorded ones. It counts a retired migration that the
// store has skipped as done in s.
func (t *core) checkOrder(from source, s migrationState) error {
	declared := t.declaredMigrations()
	isRecorded := func(m migration) bool { return s.records[m.name].isRecorded() }
	known := len(declared)
	for known > 0 && !isRecorded(declared[known-1]) {
		known--
	}
	order := s.order()
	if !s.agrees(order, declared[:known], known < len(declared)) {
		return t.orderError(order, declared)
	}
	for i, m := range declared {
		if m.refusal == nil || isRecorded(m) {
			continue
		}
		if i < known { // The store has had a later one, so it is too late for this one.
			s.records[m.name] = migrationRecord{progress: progress{Done: true}}
		} else if empty, err := isEmpty(from, t.rows); !empty || err != nil {
			return cmp.Or(err, fmt.Errorf("table %s: %w", t.name, m.refusal))
		}
	}
	return nil
}

// agrees reports whether a version's migrations, up to the last that is recorded, begin the order. If the version adds
// others, it needs all of the order.
func (s migrationState) agrees(order []string, declared []migration, adds bool) bool {
	// Releases up to 0.12 record no place, and let a program drop a migration without a declaration.
	placed := slices.DeleteFunc(slices.Clone(order), func(name string) bool { return s.records[name].Place == 0 })
	missing := len(order)
	for i, m := range declared {
		r := s.records[m.name]
		switch {
		case !r.isRecorded() && m.refusal != nil:
			continue
		case !r.isRecorded():
			return false
		case r.Place == 0:
		case m.name != placed[0], i+1 < r.Place:
			return false
		default:
			placed = placed[1:]
		}
		missing--
	}
	return missing == 0 || !adds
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
			advice = "; if you have renamed a migration, restore its name instead, or it will run again"
		}
	}
	return fmt.Errorf("table %s: %w: the store has had the migrations (%s), and this version's contradict that order; "+
		"declare %s%s", t.name, ErrEncodingMismatch, strings.Join(order, ", "), strings.Join(needed, ", "), advice)
}
