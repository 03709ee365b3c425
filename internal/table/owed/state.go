package owed

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/table/schema"
	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
)

// A row owes a migration if the pass has not reached its key. A mark records the exceptions: a row that an old program
// has created behind the pass or has updated, and one that was written in the new form ahead of it.

// State is the state of a table's migrations at one revision.
type State struct {
	records tablecatalog.Migrations
	// Marked is set if any row has a mark.
	Marked bool
	// Expected is the result of expectedIn.
	Expected []schema.Migration
}

// finished stands for the record of a migration whose pass has ended.
var finished = tablecatalog.Migration{Progress: tablecatalog.Progress{Done: true}}

// ReadState usually takes one request. It fails if the declarations contradict the records.
func (t *Table) ReadState(from source.Source) (State, error) {
	s, err := t.readRecords(from)
	if err != nil {
		return s, t.ExplainDenial(err)
	}
	s.Expected = t.expectedIn(from, s)
	return s, t.checkOrder(from, s)
}

func (t *Table) readRecords(from source.Source) (State, error) {
	const undeclared = 16 // The limit keeps the marks, which follow the records, from filling the response.
	s := State{records: tablecatalog.Migrations{}}
	prefix := t.schema.MigrationsPrefix()
	limit := len(t.schema.Migrations()) + undeclared
	for next, count := []byte(nil), limit; count == limit; {
		count = 0
		for item, err := range source.Each(from, source.StartingAt(prefix, next, limit)) {
			if err != nil {
				return s, err
			}
			name := item.Key[len(prefix):]
			if bytes.HasPrefix(name, []byte(tablecatalog.MarksDir)) {
				s.Marked = true
				return s, nil
			}
			at, err := t.schema.ParseProgress(item)
			if err != nil {
				return s, err
			}
			s.records[string(name)] = tablecatalog.Migration{Progress: at, Revision: item.ModRevision}
			next = source.Successor(name)
			count++
		}
	}
	return s, nil
}

// ExplainDenial adds the right that a reader needs to the error of reading the migrations' keys.
func (t *Table) ExplainDenial(err error) error {
	if errors.Is(err, fault.ErrPermanent) {
		return fmt.Errorf("reading %s* to tell whether rows are migrated: %w", t.schema.MigrationsPrefix(), err)
	}
	return err
}

// Unfinished returns those of the migrations whose pass has not ended.
func (s State) Unfinished(migrations []schema.Migration) (unfinished []schema.Migration) {
	for _, m := range migrations {
		if !s.records[m.Name].Done {
			unfinished = append(unfinished, m)
		}
	}
	return unfinished
}

// Owed returns the work that a row needs of the migrations: first deriving its fields again, and then those it lacks.
func (s State) Owed(migrations []schema.Migration, rowKey []byte, mark Mark) []Step {
	var had, lacked, derived []Step
	for _, m := range migrations {
		switch {
		case slices.Contains(mark.Owes, m.Name):
			lacked = append(lacked, Step{Migration: m, lacks: mark.Lacks[m.Name], strict: mark.Strict})
		case !s.records.HasHad(m.Name, rowKey, mark.RowMark):
			lacked = append(lacked, Step{Migration: m})
		case len(mark.Updates) > 0:
			had = append(had, Step{Migration: m})
		}
	}
	updates := slices.Clone(mark.Updates)
	for _, m := range had { // A later migration may read what an earlier one derives.
		i := slices.IndexFunc(updates, func(u tablecatalog.Update) bool { return slices.Contains(u.Due, m.Name) })
		if i < 0 {
			continue
		}
		u := updates[i]
		updates = slices.Delete(updates, i, i+1)
		chain := slices.DeleteFunc(slices.Clone(had), func(m Step) bool {
			return !slices.Contains(u.Migrations, m.Name) || (m.Refusal != nil && !slices.Contains(u.Due, m.Name))
		})
		derived = append(derived, Step{update: &u, chain: chain})
	}
	return append(derived, lacked...)
}

// Paid returns the mark of a row after some work of Owed.
func (s State) Paid(work []Step, rowKey []byte, mark Mark) Mark {
	mark.RowMark = s.records.Paid(namesOf(work), rowKey, mark.RowMark)
	return mark
}

func namesOf(work []Step) (names []string) {
	for _, m := range work {
		if m.update == nil {
			names = append(names, m.Name)
		}
		names = append(names, namesOf(m.chain)...)
	}
	return names
}

// AfterPass returns the state that holds for the rows which the pass of a migration has reached.
func (s State) AfterPass(m schema.Migration) State {
	behind := State{records: maps.Clone(s.records)}
	behind.records[m.Name] = finished
	return behind
}

func migrationNames(migrations []schema.Migration) (names []string) {
	for _, m := range migrations {
		names = append(names, m.Name)
	}
	return names
}
