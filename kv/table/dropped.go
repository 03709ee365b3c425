package table

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// A program may have dropped the declaration of a migration too early, as for a tenant's store whose pass was
// interrupted. It can't migrate the rows that owe it, so its gets and queries of those fail. It looks for them from its
// first use of a store until none is left, and after that only in an Update, whose puts read the catalog anyway.

// droppedMigrations returns the migrations of a store that this program lacks although it is not old.
func (t *core) droppedMigrations(store *storeState, s migrationState) (dropped []migration) {
	for _, name := range slices.Sorted(maps.Keys(s.records)) {
		r := s.records[name]
		lacksField := slices.ContainsFunc(r.Added, func(path string) bool { return !t.knowsField(path) })
		mayBeLater := t.hasAddedFields(r) || (r.Done && !lacksField)
		if r.Begun && !declares(t.declaredMigrations(), name) && mayBeLater && !t.precedes(store, r) {
			dropped = append(dropped, migration{name: name})
		}
	}
	return dropped
}

// checkDropped fails if a row owes a dropped migration. If storeKey is nil, it checks all rows.
func (t *core) checkDropped(from source, storeKey []byte) error {
	state := t.stateAt(from)
	seeks := state.seeksDropped.Load()
	if _, isUpdate := asUpdate(from); isUpdate && !seeks && state.hasDropped.Load() {
		// An old program may have marked a row since, and putting that back would end its debt.
		c, err := t.readAnyCatalog(from)
		if err != nil {
			return err
		}
		seeks = isMarked(c)
	}
	if !seeks || (storeKey != nil && wrote(from, storeKey)) {
		return nil
	}
	revision, err := from.at()
	if err != nil {
		return err
	}
	stored := bypass(from) // It keeps a weak level, at which no read may need a majority.
	stored.pin(revision)
	s, err := t.readMigrations(stored)
	if err != nil && !errors.Is(err, fault.ErrPermanent) {
		return from.fail(err)
	}
	dropped := t.droppedMigrations(t.stores.of(stored.db), s)
	state.hasDropped.Store(len(dropped) > 0)
	unfinished := s.unfinished(dropped)
	switch {
	case len(dropped) == 0, len(unfinished) == 0 && !s.marked:
		state.seeksDropped.Store(false)
		return nil
	case storeKey != nil:
		return t.checkRowOwesNone(stored, s, dropped, storeKey)
	case len(unfinished) > 0:
		return fmt.Errorf("table %s: %w", t.name, droppedError(unfinished[0]))
	}
	for mark, err := range each(stored, startingAt(t.marksPrefix(), nil, 0)) {
		if err != nil {
			return from.fail(err)
		}
		storeKey := join(t.rows, mark.Key[len(t.marksPrefix()):])
		if err := t.checkRowOwesNone(stored, s, dropped, storeKey); err != nil {
			return t.errorOfRow(storeKey, err)
		}
	}
	return nil
}

func (t *core) checkRowOwesNone(from source, s migrationState, migrations []migration, storeKey []byte) error {
	row, found, err := t.getRow(from, storeKey)
	if !found {
		return err
	}
	mark, err := t.readMark(from, row)
	if err != nil {
		return err
	}
	for _, m := range s.owed(migrations, t.rowKey(storeKey), mark) {
		// Unless it has a field that the row lacks, the program may be a rebuilt old one, whose rollback has to work.
		if len(m.ifFills) > 0 || t.hasAddedFields(s.records[m.name]) {
			return droppedError(m)
		}
	}
	return nil
}

func droppedError(m migration) error {
	return fmt.Errorf("%w: migration %s has not finished; declare it again, and call Prepare",
		ErrEncodingMismatch, m.name)
}

// getChecked is getMigrated with the check for dropped migrations.
func (t *core) getChecked(from source, storeKey []byte) (model.Item, bool, error) {
	item, found, err := t.getMigrated(from, storeKey)
	if found {
		err = t.checkDropped(from, storeKey)
	}
	return item, found, err
}
