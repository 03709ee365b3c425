package table

import (
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// A program that lacks a migration is old if it has used the table before the migration finished, or if it lacks a
// field that the migration fills. The rows that it creates owe the migration. Any other program that lacks the
// migration has dropped its declaration, and writes the new form.

// These are records of the catalog's Fields, which every write reads anyway.
const (
	migrationsRecord = tablecatalog.MigrationsRecord
	markedRecord     = tablecatalog.MarkedRecord
	// buildsRecord has the last maxBuilds builds that have prepared or written the table, oldest first.
	buildsRecord = "# builds"
	maxBuilds    = 8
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
	// oldFor names the migrations for which the program is old, and newerThan the others that it lacks.
	oldFor, newerThan []string
	// lacks has the fields that the program lacks, for those of oldFor that have no other reason.
	lacks map[string][]string
	// unfinished has the declared migrations that have not finished.
	unfinished []migration
	// skipped has the dropped migrations that have not finished. Their passes must skip the program's rows.
	skipped []migration
	// lastKey and lastRevision identify the record of a declared migration that was written last.
	lastKey      []byte
	lastRevision model.Revision
}

// noMigrations is the view of a table that has none.
var noMigrations = new(writerView)

// noteUse records a revision at which the program has used a store's table, unless it has done so before.
func (s *storeState) noteUse(at model.Revision) { s.usedBelow.CompareAndSwap(0, uint64(at)+1) }

// viewMigrations returns the view for a write with this catalog.
func (t *core) viewMigrations(tx *txn.Tx, c catalog) (*writerView, error) {
	store := t.stateAt(inTx{tx})
	if store.usedBelow.Load() == 0 {
		tx.OnCommit(store.noteUse)
	}
	declared := t.declaredMigrations()
	stamp := migrationStamp(c)
	if stamp == "" && len(declared) == 0 {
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
	// An outdated state would make a program that has dropped a declaration look old.
	if err := (inTx{tx}).confirm(); err != nil {
		return nil, err
	}
	s, err := t.readMigrations(inTx{tx}.untracked())
	if err != nil {
		return nil, t.explainDenial(err)
	}
	v := &writerView{migrationState: s, stamp: stamp, declared: len(declared), unfinished: s.unfinished(declared)}
	v.lastKey, v.lastRevision = t.lastRecord(s, declared)
	v.skipped = s.unfinished(t.droppedMigrations(store, s))
	v.lacks = map[string][]string{}
	for _, name := range slices.Sorted(maps.Keys(s.records)) {
		r := s.records[name]
		lacks := slices.DeleteFunc(slices.Clone(r.Added), t.knowsField)
		switch {
		case declares(declared, name), !r.Begun: // Release 0.11 records nothing about its program.
		case r.Done && last != nil && slices.Contains(last.newerThan, name): // The table may have been created again.
			v.newerThan = append(v.newerThan, name)
		case t.precedes(store, r):
			v.oldFor = append(v.oldFor, name)
		case len(lacks) > 0:
			v.oldFor = append(v.oldFor, name)
			v.lacks[name] = lacks
		default:
			v.newerThan = append(v.newerThan, name)
		}
	}
	keepViewOfAttempt(tx, t, v)
	if committed && len(v.unfinished)+len(v.skipped) == 0 {
		store.writerView.Store(v)
	}
	return v, nil
}

// lastRecord returns the key and the revision of the record that was written last among those of the migrations.
func (t *core) lastRecord(s migrationState, migrations []migration) (key []byte, revision model.Revision) {
	for _, m := range migrations {
		if r := s.records[m.name]; r.revision > revision {
			key = t.migrationKey(m)
			revision = r.revision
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

// precedes reports whether this program has used the table before a migration finished. If it has the fields that came
// with the migration, only a use before that began counts.
func (t *core) precedes(store *storeState, r migrationRecord) bool {
	usedBelow := model.Revision(store.usedBelow.Load())
	isLater := t.hasAddedFields(r) && (usedBelow == 0 || usedBelow > r.Began)
	switch {
	case !isLater && !r.Done: // Only a finished migration should be dropped.
		return true
	case !isLater && usedBelow != 0 && usedBelow <= min(r.Finished, r.revision): // A copy may have lower revisions.
		return true
	default:
		wasThere := func(id string) bool { return slices.Contains(r.Earlier, id) }
		return slices.ContainsFunc(t.identities(), wasThere)
	}
}

// hasAddedFields reports whether fields were added to the table along with a migration, and V has them all.
func (t *core) hasAddedFields(r migrationRecord) bool {
	hadFields := len(r.Earlier) > 0 // Otherwise every field counts as added.
	lacks := func(path string) bool { return !t.version().Has(path) }
	return hadFields && len(r.Added) > 0 && !slices.ContainsFunc(r.Added, lacks)
}

// identities returns what recognizes this program after a restart: the version of its row's type, and its build.
func (t *core) identities() []string { return []string{t.version().Digest(), t.buildID()} }

// earlierPrograms returns the identities in a catalog, except this program's. A later program that only drops the
// declaration of a migration shares its version.
func (t *core) earlierPrograms(c catalog) []string {
	all := slices.Concat(c.VersionDigests(), c.Fields[buildsRecord])
	if last := c.LastVersion(); len(last.Paths) > 0 && !c.Admitted(last) { // Release 0.11 has admitted it.
		all = append(all, last.Digest())
	}
	return slices.DeleteFunc(all, func(id string) bool { return slices.Contains(t.identities(), id) })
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

// recordBuild adds this build to the catalog, and returns that. Only its build shows that a restarted program is older
// than a migration that adds no field.
func (t *core) recordBuild(tx *txn.Tx, c catalog) catalog {
	c = t.latestCatalog(tx, c)
	if t.hasRecordedBuild(c) {
		return c
	}
	builds := c.Fields[buildsRecord]
	c.Fields = withKinds(c.Fields, nil) // a copy, because parsed catalogs are shared
	c.Fields[buildsRecord] = slices.Concat(builds[max(0, len(builds)+1-maxBuilds):], []string{t.buildID()})
	t.writeCatalog(tx, c)
	return c
}

func (t *core) hasRecordedBuild(c catalog) bool {
	return slices.Contains(c.Fields[buildsRecord], t.buildID())
}

// knowsField reports whether V has a field, or declares it as removed.
func (t *core) knowsField(path string) bool { return t.version().Has(path) || t.removes(path) }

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
	if err := t.beginMigrations(tx, before, v.unfinished); err != nil {
		return c, err
	}
	return t.readAnyCatalog(inTx{tx})
}

// beginMigrations tells the other programs of the migrations, so that they mark their rows. In an empty table, it
// finishes them. before is the catalog without the fields that this transaction has admitted.
func (t *core) beginMigrations(tx *txn.Tx, before catalog, migrations []migration) error {
	empty, err := isEmpty(inTx{tx}, t.rows)
	if err != nil {
		return err
	}
	changed := false
	for _, m := range migrations {
		at, err := readProgress(inTx{tx}, t.migrationKey(m))
		if err != nil {
			return err
		}
		if at.Done || (at.Begun && !empty) {
			continue
		}
		if !at.Begun {
			at.Begun = true
			at.Began = tx.Revision() + 1
			at.Added = t.addedFields(before)
			at.Earlier = t.earlierPrograms(before)
		}
		if empty {
			at.finish(tx)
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

// addedFields returns the paths of V that a catalog lacks.
func (t *core) addedFields(c catalog) (added []string) {
	for _, f := range t.kinds() {
		if !f.Detail && len(c.Fields[f.Stored]) == 0 {
			added = append(added, f.Stored)
		}
	}
	return added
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
	if err != nil || (!isMarked(c) && len(v.oldFor)+len(v.unfinished)+len(v.skipped) == 0) {
		return mark, err
	}
	row, live := model.Item{}, false
	if len(v.oldFor) > 0 {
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
	if live {
		// An update keeps what a migration has added, so a migrated row must not owe it again.
		mark.Owes = slices.DeleteFunc(mark.Owes, func(name string) bool { return !slices.Contains(v.oldFor, name) })
	} else {
		mark.RowMark = tablecatalog.RowMark{Owes: v.oldFor, Lacks: v.lacks}
	}
	mark = v.paid(slices.Concat(t.declaredMigrations(), v.skipped), t.rowKey(storeKey), mark)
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
