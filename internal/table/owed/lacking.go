package owed

import (
	"errors"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/table/schema"
	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// A program that lacks a recorded migration is old, and the rows that it creates owe the migration. But a program whose
// author has deleted the declaration lacks it too, and its rows must not be migrated. So the record of a migration
// lists what came before it. A program that is not on the list, and could be either, has to say which it is.

// relation is that of a program to a recorded migration.
type relation int

const (
	// follows means that the program's rows have had the migration.
	follows relation = iota
	// precedes means that they have not.
	precedes
	// lacksAdded means that the table has not had the program before, and that it lacks fields which were added with
	// the migration. If that has created the table, it has added all of them; see tablecatalog.RowMark.Lacks.
	lacksAdded
	// undeclared means that the program could be either.
	undeclared
)

// firstLook is what a program has found at its first use of a store's table. It is never modified.
type firstLook struct {
	// passed has the migrations that the program may have left behind. It was there before any other.
	passed map[string]bool
	// assumed has those of them without which it must not return a row.
	assumed []schema.Migration
}

// LookAtMigrations takes a reader's first look at a table, if that exists.
func (t *Table) LookAtMigrations(from *source.Snapshot, c tablecatalog.Catalog) (err error) {
	if c.Format == 0 || t.stores.At(from).firstLook.Load() != nil {
		return nil
	}
	var s State
	if migrationStamp(c) != "" {
		s, err = t.readRecords(from)
	}
	switch {
	case errors.Is(err, fault.ErrPermanent): // Only a program that declares a migration needs the right to read them.
		return nil
	case err != nil:
		return err
	}
	t.noteFirstLook(t.stores.At(from), s)
	return nil
}

// noteFirstLook returns the first look at a store, which is at s if there has been none.
func (t *Table) noteFirstLook(store *storeState, s State) *firstLook {
	if first := store.firstLook.Load(); first != nil {
		return first
	}
	first := &firstLook{passed: map[string]bool{}}
	for _, name := range s.records.Order() {
		r := s.records[name]
		// A program that is being replaced may reach an idle tenant's store only after its successor.
		wasInUse := t.schema.InUseBefore(r.BeganAt)
		first.passed[name] = (r.Done && !wasInUse) || t.hasAddedFields(r)
		if t.isAssumed(first, name, r) {
			first.assumed = append(first.assumed, schema.Retired(name,
				"declare it with its function, and call Prepare, "+
					"or declare BeforeMigration if this version is older"))
		}
	}
	if len(first.assumed) > 0 {
		t.assumes.Store(true)
	}
	store.firstLook.CompareAndSwap(nil, first)
	return store.firstLook.Load()
}

// isAssumed reports whether the program lacks a migration, and must not return a row without it.
func (t *Table) isAssumed(first *firstLook, name string, r tablecatalog.Migration) bool {
	relation, _ := t.relationTo(first, name, r)
	return relation == undeclared || (relation == follows && !t.schema.DeclaresMigration(name) && t.hasAddedFields(r))
}

// ExpectedAt returns the migrations that expectedIn may return.
func (t *Table) ExpectedAt(from source.Source) []schema.Migration {
	if t.assumes.Load() {
		if first := t.stores.At(from).firstLook.Load(); first != nil {
			return slices.Concat(first.assumed, t.schema.Migrations())
		}
	}
	return t.schema.Migrations()
}

// expectedIn returns the migrations that each row must have had before this program returns it. What the first look has
// assumed may not hold in s: the table may have been dropped or restored since, or a wrapper may lead to another.
func (t *Table) expectedIn(from source.Source, s State) (expected []schema.Migration) {
	if first := t.stores.At(from).firstLook.Load(); first != nil {
		isOutdated := func(m schema.Migration) bool { return !t.isAssumed(first, m.Name, s.records[m.Name]) }
		expected = slices.DeleteFunc(slices.Clone(first.assumed), isOutdated)
	}
	return append(expected, t.schema.Migrations()...)
}

// relationTo also returns the paths for lacksAdded.
func (t *Table) relationTo(first *firstLook, name string, r tablecatalog.Migration) (_ relation, lacks []string) {
	_, declaredOld := t.before.Load(name)
	wasThere := func(id string) bool { return slices.Contains(r.Earlier, id) }
	lacks = slices.DeleteFunc(slices.Clone(r.Added), func(path string) bool {
		return t.schema.Version().Has(path) || t.schema.Version().Removes(path)
	})
	switch {
	case t.schema.DeclaresMigration(name), !r.Begun: // Release 0.11 records nothing about its program.
		return follows, nil
	case declaredOld, !first.passed[name], slices.ContainsFunc(t.identities(), wasThere):
		return precedes, nil
	case len(lacks) > 0:
		return lacksAdded, lacks
	case r.Place == 0: // Release 0.12 lets a program drop a migration without a declaration.
		return follows, nil
	default:
		return undeclared, nil
	}
}

func (t *Table) undeclaredError(name string) error {
	return fmt.Errorf("table %s: %w: this version lacks the migration %s, and may be older or newer than it; "+
		"declare BeforeMigration(%[3]q) if its rows need the migration, or RetireMigration(%[3]q) if they don't",
		t.schema.Name, schema.ErrEncodingMismatch, name)
}

// checkDeclared lets Prepare stop a deployment whose puts would be refused. It spares a table that was created with the
// migration, such as a new tenant's, because that can't know even the programs that are still running.
func (t *Table) checkDeclared(v *writerState) error {
	for _, name := range v.undeclared {
		if v.records[name].Rows > 0 {
			return t.undeclaredError(name)
		}
	}
	return nil
}

// hasAddedFields reports whether fields were added to the table along with a migration, and V has them all.
func (t *Table) hasAddedFields(r tablecatalog.Migration) bool {
	hadFields := len(r.Earlier) > 0 // Otherwise every field counts as added.
	lacks := func(path string) bool { return !t.schema.Version().Has(path) }
	return hadFields && len(r.Added) > 0 && !slices.ContainsFunc(r.Added, lacks)
}

// identities returns what recognizes this program after a restart: the version of its row's type, and its build.
func (t *Table) identities() []string {
	return []string{t.schema.Version().Digest(), t.schema.BuildID()}
}

// earlierPrograms returns the identities in a catalog, except this program's. A later program that only deletes the
// declaration of a migration shares its version.
func (t *Table) earlierPrograms(c tablecatalog.Catalog) []string {
	all := slices.Concat(c.VersionDigests(), c.Builds())
	if last := c.LastVersion(); len(last.Paths) > 0 && !c.Admitted(last) { // Release 0.11 has admitted it.
		all = append(all, last.Digest())
	}
	return slices.DeleteFunc(all, func(id string) bool { return slices.Contains(t.identities(), id) })
}

// DeclareBefore records that this program is older than a migration.
func (t *Table) DeclareBefore(name string) { t.before.Store(name, true) }

// AssumesAny reports whether the program has found, in any store, a migration that it lacks and that its rows need.
func (t *Table) AssumesAny() bool { return t.assumes.Load() }

// CheckProgram fails if the declared migrations contradict the store. With refuseUndeclared, it also makes the check
// of checkDeclared.
func (t *Table) CheckProgram(tx *txn.Tx, c tablecatalog.Catalog, refuseUndeclared bool) error {
	v, err := t.stateForWrite(tx, c)
	if err != nil || !refuseUndeclared {
		return err
	}
	return t.checkDeclared(v)
}
