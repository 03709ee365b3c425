package table

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// These are records of the catalog's Fields, which every write reads anyway.
const (
	migrationsRecord = tablecatalog.MigrationsRecord
	markedRecord     = tablecatalog.MarkedRecord
)

func migrationStamp(c catalog) string {
	if stamp := c.Fields[migrationsRecord]; len(stamp) > 0 {
		return stamp[0]
	}
	return ""
}

func isMarked(c catalog) bool { return len(c.Fields[markedRecord]) > 0 }

// setRecord changes a record of the catalog. An empty value removes it.
func (t *core) setRecord(tx *txn.Tx, name string, value ...string) error {
	c, err := t.readAnyCatalog(inTx{tx})
	if err != nil || slices.Equal(c.Fields[name], value) {
		return err
	}
	fields := map[string][]string{}
	maps.Copy(fields, c.Fields)
	fields[name] = value
	if len(value) == 0 {
		delete(fields, name)
	}
	c.Fields = fields
	t.writeCatalog(tx, c)
	return nil
}

func (t *core) setMarked(tx *txn.Tx, marked bool) error {
	if marked {
		return t.setRecord(tx, markedRecord, "true")
	}
	return t.setRecord(tx, markedRecord)
}

// writerView is what a program's writes need to know about the migrations. It is never modified.
type writerView struct {
	// migrationState may be from before the transaction. That is safe, because a pass only moves forward, and a mark
	// is true wherever the pass is.
	migrationState
	// stamp and declared are the catalog's migrationsRecord, and the number of declared migrations.
	stamp    string
	declared int
	// oldFor names the migrations that the program's new rows owe, and lacks has their paths for lacksAdded.
	oldFor []string
	lacks  map[string][]string
	// undeclared names the migrations with that relation.
	undeclared []string
	// unfinished has the expected migrations whose pass has not ended.
	unfinished []migration
	// lastKey and lastRevision identify the record of a declared migration that was written last.
	lastKey      []byte
	lastRevision model.Revision
}

// noMigrations is the view of a table that has none.
var noMigrations = new(writerView)

// viewMigrations returns the view for a write with this catalog.
func (t *core) viewMigrations(tx *txn.Tx, c catalog) (*writerView, error) {
	store := t.stateAt(inTx{tx})
	declared := t.declaredMigrations()
	stamp := migrationStamp(c)
	if stamp == "" && len(declared) == 0 {
		if store.firstLook.Load() == nil { // The table may not exist before that.
			tx.OnCommit(func(model.Revision) { t.noteFirstLook(store, migrationState{}) })
		}
		return noMigrations, nil
	}
	isCurrent := func(v *writerView) bool { return v != nil && v.stamp == stamp && v.declared == len(declared) }
	// A put that writes the catalog may be the first since another program has dropped the table.
	committed := !tx.Internal().Buffer.Wrote(t.catalogKey)
	last := store.writerView.Load()
	if v := viewOfAttempt(tx, t); isCurrent(v) {
		return v, nil
	}
	if isCurrent(last) && committed {
		if holds, err := last.holds(tx); holds || err != nil {
			return last, t.explainDenial(err)
		}
	}
	// An outdated state would make a program look old.
	if err := (inTx{tx}).confirm(); err != nil {
		return nil, err
	}
	s, err := t.readMigrations(inTx{tx}.untracked())
	if err != nil {
		return nil, err
	}
	first := t.noteFirstLook(store, s)
	v := &writerView{migrationState: s, stamp: stamp, declared: len(declared), lacks: map[string][]string{}}
	v.expected = t.expectedIn(inTx{tx}, s) // This may be the first look.
	v.unfinished = s.unfinished(v.expected)
	v.lastKey, v.lastRevision = t.lastRecord(s, v.expected)
	for _, name := range s.records.Order() {
		switch relation, lacks := t.relationTo(first, name, s.records[name]); relation {
		case lacksAdded:
			v.lacks[name] = lacks
			v.oldFor = append(v.oldFor, name)
		case precedes:
			v.oldFor = append(v.oldFor, name)
		case undeclared:
			v.undeclared = append(v.undeclared, name)
		}
	}
	keepViewOfAttempt(tx, t, v)
	if committed && len(v.unfinished) == 0 {
		store.writerView.Store(v)
	}
	return v, nil
}

// lastRecord returns the key and the revision of the record that was written last among those of the migrations. Of
// several that a restore has written together, it takes the last in their order, which is the first to be reverted.
func (t *core) lastRecord(s migrationState, migrations []migration) (key []byte, revision model.Revision) {
	for _, m := range migrations {
		if r := s.records[m.name]; r.Revision >= max(revision, 1) {
			key = t.migrationKey(m)
			revision = r.Revision
		}
	}
	return key, revision
}

// holds reports whether the declared migrations are still finished. An undo or a restore can revert them and leave the
// catalog as it is.
func (v *writerView) holds(tx *txn.Tx) (bool, error) {
	if v.lastKey == nil {
		return true, nil
	}
	record, _, err := inTx{tx}.untracked().get(v.lastKey)
	if err != nil || record.ModRevision != v.lastRevision {
		return false, err
	}
	_, _, err = inTx{tx}.get(v.lastKey) // Only now, because an unfinished record would conflict with each batch.
	return true, err
}

// prefetchLastRecord fetches the catalog along with the record that holds reads, which saves a round trip.
func (t *core) prefetchLastRecord(from source) {
	s, isUpdate := asUpdate(from)
	if !isUpdate || !prefetches(s.tx) {
		return
	}
	if v := t.stateAt(from).writerView.Load(); v != nil && v.lastKey != nil {
		s.reader().Prefetch([][]byte{t.catalogKey, v.lastKey}, nil)
	}
}

// recordProgram records the build and begins the migrations, for Prepare.
func (t *core) recordProgram(tx *txn.Tx, before catalog) error {
	c, err := t.readAnyCatalog(inTx{tx})
	if err != nil {
		return err
	}
	c = t.recordBuild(tx, c)
	_, err = t.announceMigrations(tx, before, c)
	return err
}

// announceMigrations is beginMigrations for a write that is no part of a conversion. While one is due, the table
// belongs to the earlier version. It returns c, or the catalog with which it has replaced it.
func (t *core) announceMigrations(tx *txn.Tx, before, c catalog) (catalog, error) {
	v, err := t.viewMigrations(tx, c)
	if err != nil {
		return c, err
	}
	isNew := func(m migration) bool { return !v.records[m.name].Begun || m.convert != nil }
	if !slices.ContainsFunc(v.unfinished, isNew) {
		return c, nil
	}
	if converts, err := t.mustConvert(inTx{tx}); converts || err != nil {
		return c, err
	}
	if err := t.beginMigrations(tx, before); err != nil {
		return c, err
	}
	return t.readAnyCatalog(inTx{tx})
}

// beginMigrations tells the other programs of the migrations, so that they mark their rows. In an empty table, it
// finishes them. before is the catalog without the fields that this transaction has admitted.
func (t *core) beginMigrations(tx *txn.Tx, before catalog) error {
	empty, err := isEmpty(inTx{tx}, t.rows)
	if err != nil {
		return err
	}
	// Another version that begins a migration meanwhile conflicts on the catalog.
	s, err := t.readMigrations(inTx{tx}.untracked())
	if err != nil {
		return err
	}
	changed := false
	for i, m := range t.declaredMigrations() {
		if s.records[m.name].Done {
			continue
		}
		at, err := readProgress(inTx{tx}, t.migrationKey(m))
		if err != nil {
			return err
		}
		if at.Done || (at.Begun && !empty) {
			continue
		}
		if !at.Begun {
			at.Begun = true
			at.Place = i + 1
			at.Began = tx.Revision() + 1
			at.Added = t.addedFields(before)
			at.Earlier = t.earlierPrograms(before)
			if len(before.Fields) > 0 { // A version may create a table while its successor is in use.
				at.BeganAt = time.Now().UnixMicro()
			}
		}
		if empty {
			at.Finish(tx.Revision())
		}
		if empty && m.convert != nil {
			if err := t.forgetErased(tx); err != nil {
				return err
			}
		}
		writeProgress(tx, t.migrationKey(m), at)
		changed = true
	}
	if !changed {
		return nil
	}
	keepViewOfAttempt(tx, t, nil)
	return t.setRecord(tx, migrationsRecord, strconv.FormatUint(uint64(tx.Revision()), 10))
}

// checkConverted refuses a put while a conversion is due, which would take the new row for an old one.
func (t *core) checkConverted(tx *txn.Tx, c catalog) error {
	v, err := t.viewMigrations(tx, c)
	if err != nil || !hasConversion(v.unfinished) {
		return err
	}
	converts, err := t.mustConvert(inTx{tx})
	if converts {
		return fmt.Errorf("table %s: %w: %w", t.name, ErrEncodingMismatch, errUnconverted)
	}
	return err
}

// planMark returns the mark that a put leaves on a row. It writes nothing.
func (t *core) planMark(tx *txn.Tx, c catalog, storeKey []byte) (mark rowMark, _ error) {
	v, err := t.viewMigrations(tx, c)
	if err != nil || (!isMarked(c) && len(v.oldFor)+len(v.undeclared)+len(v.unfinished) == 0) {
		return mark, err
	}
	row, live := model.Item{}, false
	if len(v.oldFor)+len(v.undeclared) > 0 {
		if row, live, err = t.getRow(inTx{tx}, storeKey); err != nil {
			return mark, err
		}
	}
	row.Key = storeKey
	if isMarked(c) {
		if mark, err = t.readMark(inTx{tx}, row); err != nil {
			return mark, err
		}
	}
	for _, name := range v.undeclared { // A row that has had the migration keeps it, whatever the program is.
		if !live || !v.records.HasHad(name, t.rowKey(storeKey), mark.RowMark) {
			return mark, t.undeclaredError(name)
		}
	}
	if live {
		mark.RowMark = mark.Updated(v.oldFor, t.lackedPaths(c), row.Value)
	} else {
		mark.RowMark = tablecatalog.RowMark{Owes: v.oldFor, Lacks: v.lacks, Strict: len(v.lacks) > 0}
	}
	mark = v.paid(v.expected, t.rowKey(storeKey), mark)
	if len(v.unfinished) > 0 {
		ctx, db := inTx{tx}.store()
		tx.OnCommit(func(model.Revision) { t.migrateSoon(ctx, db) })
	}
	return mark, t.checkMark(storeKey, mark)
}

// deleteMark removes the mark of a row that is being deleted.
func (t *core) deleteMark(tx *txn.Tx, c catalog, storeKey []byte) {
	if isMarked(c) {
		for _, key := range t.markKeys(storeKey) {
			tx.Delete(key)
		}
	}
}

// viewOfAttempt returns the view that a transaction has read, or nil.
func viewOfAttempt(tx *txn.Tx, t *core) *writerView {
	attempt, state := lockState(tx)
	defer attempt.Mu.Unlock()
	return state.views[t]
}

func keepViewOfAttempt(tx *txn.Tx, t *core, v *writerView) {
	attempt, state := lockState(tx)
	defer attempt.Mu.Unlock()
	if state.views == nil {
		state.views = map[*core]*writerView{}
	}
	state.views[t] = v
}
