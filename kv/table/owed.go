package table

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// A row owes a migration if the pass has not reached its key. A mark records the exceptions: a row that an old program
// has created behind the pass or has updated, and one that was written in the new form ahead of it.

// marksDir follows the prefix of the migrations' records, and sorts after all their names.
const marksDir = tablecatalog.MarksDir

// rowMark is the mark of a row, which is zero for most.
type rowMark struct {
	tablecatalog.RowMark
	// stored is set if the store has the mark's key.
	stored bool
}

func (t *core) migrationsPrefix() string { return t.name + "/migration/" }

func (t *core) marksPrefix() string { return t.migrationsPrefix() + marksDir }

func (t *core) markKey(storeKey []byte) []byte { return join(t.marksPrefix(), t.rowKey(storeKey)) }

// markKeys returns the key of a row's mark, or none if that would be too long.
func (t *core) markKeys(storeKey []byte) [][]byte {
	if key := t.markKey(storeKey); len(key) <= kvlimit.MaxKeyBytes {
		return [][]byte{key}
	}
	return nil
}

// parseMark decodes the mark of a row. A missing one has a nil Key.
func parseMark(item, row model.Item) (rowMark, error) {
	if item.Key == nil {
		return rowMark{}, nil
	}
	mark, err := tablecatalog.ParseRowMark(item.Value, row.Value)
	if err != nil {
		return rowMark{}, &DecodeError{StoreKey: item.Key, Err: err}
	}
	return rowMark{RowMark: mark, stored: true}, nil
}

func (t *core) readMark(from source, row model.Item) (rowMark, error) {
	key := t.markKey(row.Key)
	if len(key) > kvlimit.MaxKeyBytes {
		return rowMark{}, nil
	}
	item, _, err := from.get(key)
	if err != nil {
		return rowMark{}, err
	}
	return parseMark(item, row)
}

// checkMark fails if a row needs a mark, and its key is too long for one.
func (t *core) checkMark(storeKey []byte, mark rowMark) error {
	if size := len(t.markKey(storeKey)); size > kvlimit.MaxKeyBytes && !mark.IsEmpty() {
		return t.errorOfRow(storeKey, &model.InvalidError{
			Field: "key", Err: model.ErrTooLarge,
			Problem: fmt.Sprintf("expected at most %d bytes in a migration's mark, found %d",
				kvlimit.MaxKeyBytes, size),
		})
	}
	return nil
}

// writeMark stores or removes the mark of a row. It has the row's lease, so that they expire together.
func (t *core) writeMark(tx *txn.Tx, row model.Item, mark rowMark) error {
	if mark.IsEmpty() {
		if mark.stored {
			tx.Delete(t.markKey(row.Key))
		}
		return nil
	}
	data, err := mark.Marshal(row.Value)
	if err != nil {
		return inTx{tx}.fail(err)
	}
	tx.PutWith(t.markKey(row.Key), data, model.PutOptions{Lease: row.Lease})
	return t.setMarked(tx, true)
}

// migrationState is the state of a table's migrations at one revision.
type migrationState struct {
	records tablecatalog.Migrations
	// marked is set if any row has a mark.
	marked bool
	// expected is the result of expectedIn.
	expected []migration
}

// finished stands for the record of a migration whose pass has ended.
var finished = migrationRecord{Progress: progress{Done: true}}

// readMigrations usually takes one request. It fails if the declarations contradict the records.
func (t *core) readMigrations(from source) (migrationState, error) {
	s, err := t.readRecords(from)
	if err != nil {
		return s, t.explainDenial(err)
	}
	s.expected = t.expectedIn(from, s)
	return s, t.checkOrder(from, s)
}

func (t *core) readRecords(from source) (migrationState, error) {
	const undeclared = 16 // The limit keeps the marks, which follow the records, from filling the response.
	s := migrationState{records: tablecatalog.Migrations{}}
	prefix := t.migrationsPrefix()
	limit := len(t.declaredMigrations()) + undeclared
	for next, count := []byte(nil), limit; count == limit; {
		count = 0
		for item, err := range each(from, startingAt(prefix, next, limit)) {
			if err != nil {
				return s, err
			}
			name := item.Key[len(prefix):]
			if bytes.HasPrefix(name, []byte(marksDir)) {
				s.marked = true
				return s, nil
			}
			at, err := parseProgress(item)
			if err != nil {
				return s, err
			}
			s.records[string(name)] = migrationRecord{Progress: at, Revision: item.ModRevision}
			next = successor(name)
			count++
		}
	}
	return s, nil
}

// explainDenial adds the right that a reader needs to the error of reading the migrations' keys.
func (t *core) explainDenial(err error) error {
	if errors.Is(err, fault.ErrPermanent) {
		return fmt.Errorf("reading %s* to tell whether rows are migrated: %w", t.migrationsPrefix(), err)
	}
	return err
}

// unfinished returns those of the migrations whose pass has not ended.
func (s migrationState) unfinished(migrations []migration) (pending []migration) {
	for _, m := range migrations {
		if !s.records[m.name].Done {
			pending = append(pending, m)
		}
	}
	return pending
}

// owed returns the work that a row needs of the migrations: first deriving its fields again, and then those it lacks.
func (s migrationState) owed(migrations []migration, rowKey []byte, mark rowMark) []migration {
	var had, lacked, derived []migration
	for _, m := range migrations {
		switch {
		case slices.Contains(mark.Owes, m.name):
			m.lacks = mark.Lacks[m.name]
			m.strict = mark.Strict
			lacked = append(lacked, m)
		case !s.records.HasHad(m.name, rowKey, mark.RowMark):
			lacked = append(lacked, m)
		case len(mark.Updates) > 0:
			had = append(had, m)
		}
	}
	updates := slices.Clone(mark.Updates)
	for _, m := range had { // A later migration may read what an earlier one derives.
		i := slices.IndexFunc(updates, func(u tablecatalog.Update) bool { return slices.Contains(u.Due, m.name) })
		if i < 0 {
			continue
		}
		u := updates[i]
		updates = slices.Delete(updates, i, i+1)
		chain := slices.DeleteFunc(slices.Clone(had), func(m migration) bool {
			return !slices.Contains(u.Migrations, m.name) || (m.refusal != nil && !slices.Contains(u.Due, m.name))
		})
		derived = append(derived, migration{update: &u, chain: chain})
	}
	return append(derived, lacked...)
}

// paid returns the mark of a row after some work of owed.
func (s migrationState) paid(work []migration, rowKey []byte, mark rowMark) rowMark {
	mark.RowMark = s.records.Paid(namesOf(work), rowKey, mark.RowMark)
	return mark
}

func namesOf(work []migration) (names []string) {
	for _, m := range work {
		if m.update == nil {
			names = append(names, m.name)
		}
		names = append(names, namesOf(m.chain)...)
	}
	return names
}

func declares(migrations []migration, name string) bool {
	return slices.ContainsFunc(migrations, func(m migration) bool { return m.name == name })
}

func hasConversion(migrations []migration) bool {
	return slices.ContainsFunc(migrations, func(m migration) bool { return m.convert != nil })
}
