package schema

import (
	"errors"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

const maxMigrations = 1024

// Migration is a declared migration.
type Migration struct {
	Name   string
	Change func(key, value any) error
	// Convert, if set, takes the place of Change. It returns the new value of a stored row.
	Convert func(key any, row model.Item) (any, error)
	// Old is the codec with which Convert reads a row.
	Old Codec
	// Refusal, if set, takes the place of Change in a retired migration.
	Refusal error
}

// NotOldError says that a row does not have the type that a conversion reads.
type NotOldError struct{ Cause error }

func (e NotOldError) Error() string { return e.Cause.Error() }

// Retired returns a migration without a function, which refuses the rows that need it and suggests a remedy.
func Retired(name, remedy string) Migration {
	return Migration{
		Name:    name,
		Refusal: fmt.Errorf("%w: a row has not had the migration %s; %s", ErrEncodingMismatch, name, remedy),
	}
}

// AddMigration declares the next migration. It panics if the name is invalid or taken, or if there are too many.
func (t *Table) AddMigration(m Migration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	err := tablecatalog.CheckName(m.Name)
	if declares(t.migrations, m.Name) {
		err = errors.New("it is declared twice")
	} else if len(t.migrations) == maxMigrations {
		err = fmt.Errorf("a table can have at most %d migrations", maxMigrations)
	}
	if err != nil {
		panic(fmt.Sprintf("table %s: migration %q: %v", t.Name, m.Name, err))
	}
	t.migrations = append(t.migrations, m)
}

// Migrations returns the declared migrations in their order. The caller must not modify the slice.
func (t *Table) Migrations() []Migration {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.migrations
}

// DeclaresMigration reports whether a declared migration has this name.
func (t *Table) DeclaresMigration(name string) bool { return declares(t.Migrations(), name) }

func declares(migrations []Migration, name string) bool {
	return slices.ContainsFunc(migrations, func(m Migration) bool { return m.Name == name })
}

// HasConversion reports whether one of the migrations is a conversion.
func HasConversion(migrations []Migration) bool {
	return slices.ContainsFunc(migrations, func(m Migration) bool { return m.Convert != nil })
}

// MigrationsPrefix returns the prefix of the migrations' records, and of the marks that follow them.
func (t *Table) MigrationsPrefix() string { return t.Name + "/migration/" }

// MigrationKey returns the key of a migration's record.
func (t *Table) MigrationKey(m Migration) []byte { return []byte(t.MigrationsPrefix() + m.Name) }

// UnfinishedMigrations returns the declared migrations that have not finished.
func (t *Table) UnfinishedMigrations(from source.Source) (unfinished []Migration, _ error) {
	for _, m := range t.Migrations() {
		at, err := t.ReadProgress(from, t.MigrationKey(m))
		if err != nil {
			return nil, err
		}
		// Package owed judges one that was retired before it began.
		if !at.Done && (m.Refusal == nil || at.IsRecorded()) {
			unfinished = append(unfinished, m)
		}
	}
	return unfinished, nil
}

// MustConvert reports whether a declared conversion has yet to finish on a table with rows. It fails if another
// migration would run before it, because that one writes a V, which the conversion would then read as an Old.
func (t *Table) MustConvert(from source.Source) (converts bool, _ error) {
	migrations := t.Migrations()
	if !slices.ContainsFunc(migrations, func(m Migration) bool { return m.Convert != nil }) {
		return false, nil
	}
	unfinished, err := t.UnfinishedMigrations(from)
	if err != nil {
		return false, err
	}
	for i, m := range unfinished {
		if m.Convert == nil {
			continue
		}
		if empty, err := source.IsEmpty(from, t.Rows); empty || err != nil {
			return false, err
		}
		if i > 0 {
			return false, fmt.Errorf("table %s: %w: migration %s must finish before the conversion %s; "+
				"first deploy the version that introduced it", t.Name, ErrEncodingMismatch, unfinished[0].Name, m.Name)
		}
		converts = true
	}
	return converts, nil
}
