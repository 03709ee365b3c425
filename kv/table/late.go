package table

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// A late row is one that a read finds still owing a declared migration. The reader stores the migrated row and starts
// over, so that all callers see one result of the migration's function. If it may not write, or old programs keep
// creating rows, it migrates them in memory.

const (
	// maxLateRows and maxLateBytes limit the rows that a query migrates in memory.
	maxLateRows  = 1 << 16
	maxLateBytes = 64 << 20
)

// lateRow is a row as its migrations leave it. If they delete it or fail on it, it has its stored value.
type lateRow struct {
	model.Item
	deleted bool
	err     error
}

// lateRows has the late rows of a query, by their keys in the store.
type lateRows map[string]lateRow

func (late lateRows) has(storeKey []byte) bool {
	_, found := late[string(storeKey)]
	return found
}

func (late lateRows) sorted() iter.Seq[lateRow] {
	return func(yield func(lateRow) bool) {
		for _, key := range slices.Sorted(maps.Keys(late)) {
			if !yield(late[key]) {
				return
			}
		}
	}
}

func (t *core) migrateInMemory(owed []migration, item model.Item) lateRow {
	var c catalog // Another catalog can only turn a change into an error, or back; see keepUnknown.
	if last := t.stores.parsed.Load(); last != nil {
		c = last.catalog
	}
	data, err := t.migratedBy(c, owed, item)
	switch {
	case errors.Is(err, ErrDeleteRow):
		return lateRow{Item: item, deleted: true}
	case err != nil:
		return lateRow{Item: item, err: err}
	}
	item.Value = data
	return lateRow{Item: item}
}

// decodeLate is decode for a late row.
func (t *core) decodeLate(row lateRow) decoded {
	if row.err == nil {
		return t.decode(row.Item)
	}
	key, _ := t.decodeKey(row.Key) // The error has no key if that can't be decoded either.
	return decoded{key: key, revision: row.ModRevision, err: row.err}
}

// settled says that the first declared migrations have finished, for as long as their last record keeps its revision.
type settled struct {
	migrations   int
	lastKey      []byte
	lastRevision model.Revision
}

// migrationsAt is readMigrations for a reader.
func (t *core) migrationsAt(from source) (migrationState, error) {
	count := len(t.expectedAt(from))
	s, err := t.readMigrations(from.untracked())
	if err != nil {
		return s, err
	}
	inside, isTx := from.untracked().(untracked)
	isUpdate := isTx && !inside.tx.Internal().ReadOnly // It sees its own writes, which may never commit.
	if !isUpdate && len(s.expected) > 0 && len(s.unfinished(s.expected)) == 0 {
		known := &settled{migrations: count}
		known.lastKey, known.lastRevision = t.lastRecord(s, s.expected)
		t.stateAt(from).settled.Store(known)
	}
	return s, nil
}

// settledKeys returns the keys that isSettled reads outside an Update, if any.
func (t *core) settledKeys(from source, storeKey []byte) [][]byte {
	if len(t.expectedAt(from)) == 0 {
		return nil
	}
	known := t.stateAt(from).settled.Load()
	if _, isUpdate := asUpdate(from); isUpdate || known == nil {
		return nil
	}
	return append(t.markKeys(storeKey), known.lastKey)
}

// isSettled reports whether a row is known to owe nothing. It has to ask the store even if the row has not changed,
// because a restore or an undo reverts the rows first, and their migrations afterwards.
func (t *core) isSettled(from source, row model.Item) bool {
	declared := len(t.expectedAt(from))
	if declared == 0 {
		return true
	}
	if s, ok := asUpdate(from); ok { // Its puts read the catalog anyway. An error is kept in the transaction.
		c, err := t.readAnyCatalog(s)
		if err != nil || isMarked(c) {
			return false
		}
		v, err := t.viewMigrations(s.tx, c)
		return err == nil && len(v.unfinished) == 0
	}
	known := t.stateAt(from).settled.Load()
	if known == nil || known.migrations != declared {
		return false
	}
	record, _, err := from.get(known.lastKey)
	if err != nil || record.ModRevision != known.lastRevision {
		return false
	}
	mark, err := t.readMark(from, row)
	return err == nil && !mark.IsLate()
}

// owedBy returns the declared migrations that a row owes, and those that have not finished.
func (t *core) owedBy(from source, row model.Item) (owed, unfinished []migration, _ error) {
	if t.isSettled(from, row) {
		return nil, nil, nil
	}
	s, err := t.migrationsAt(from)
	var mark rowMark
	if err == nil && s.marked {
		mark, err = t.readMark(from.untracked(), row)
	}
	if err != nil {
		return nil, nil, err
	}
	return s.owed(s.expected, t.rowKey(row.Key), mark), s.unfinished(s.expected), nil
}

// maySettle reports whether a reader may write late rows and start over.
func maySettle(from source) bool {
	return !kvop.AllowsStale(from.level()) && from.restarts() < maxRestarts
}

// getMigrated is getRow for a row that the caller is to see.
func (t *core) getMigrated(from source, storeKey []byte) (model.Item, bool, error) {
	if keys := t.settledKeys(from, storeKey); keys != nil {
		if err := prefetch(from, append(keys, storeKey)); err != nil {
			return model.Item{}, false, err
		}
	}
	item, found, err := t.getRow(from, storeKey)
	if err != nil || !found {
		return item, false, err
	}
	owed, unfinished, err := t.owedBy(from, item)
	if err != nil || len(owed) == 0 {
		return item, err == nil, err
	}
	ctx, db := from.store()
	if hasConversion(unfinished) { // No row may change before the conversion has been tried on all of them.
		if err := t.awaitPass(from); err != nil {
			return item, false, err
		}
		return t.getMigrated(from, storeKey)
	}
	late := t.migrateInMemory(owed, item)
	outdated := false
	if late.err == nil && maySettle(from) {
		done, err := t.settle(ctx, db, [][]byte{storeKey})
		outdated = done.outdates(1, err)
	}
	if len(unfinished) > 0 {
		t.migrateSoon(ctx, db)
	}
	if outdated {
		if err := from.restart(); err != nil {
			return item, false, err
		}
		return t.getMigrated(from, storeKey)
	}
	return late.Item, !late.deleted && late.err == nil, late.err
}

// survives reports whether a stored row still exists after the migrations that it owes.
func (t *core) survives(tx *txn.Tx, row model.Item) (bool, error) {
	owed, _, err := t.owedBy(inTx{tx}, row)
	if err != nil || len(owed) == 0 {
		return true, err
	}
	return !t.migrateInMemory(owed, row).deleted, nil
}

// awaitPass waits until the declared migrations have finished, and restarts the source.
func (t *core) awaitPass(from source) error {
	ctx, db := from.store()
	if err := t.awaitMigrations(ctx, db); err != nil {
		return from.fail(err)
	}
	return from.restart()
}

// migrateSoon begins the passes for a call that doesn't depend on them. It does so only once, and not after Prepare, so
// that a migration which fails doesn't burden every call.
func (t *core) migrateSoon(ctx context.Context, db model.DB) {
	if !t.stores.of(db).triedMigrations.Swap(true) {
		t.startMigrations(ctx, db)
	}
}

// lateRowsOf returns the rows that a query has to take from memory. It first waits for any unfinished pass.
// If tracked is set, a transaction conflicts with the creation of another late row.
func (t *core) lateRowsOf(from source, tracked bool) (lateRows, error) {
	if len(t.expectedAt(from)) == 0 {
		return nil, nil
	}
	s, err := t.migrationsAt(from)
	if err != nil {
		return nil, err
	}
	if unfinished := s.unfinished(s.expected); len(unfinished) > 0 {
		// A table that doesn't exist has no records, and a read must not create it.
		if empty, err := isEmpty(from, t.rows); empty || err != nil {
			return nil, err
		}
		switch {
		case mayBeStale(from):
			err = from.restart()
		case !t.declares(unfinished[0].name):
			err = fmt.Errorf("table %s: %w", t.name, unfinished[0].refusal)
		default:
			err = t.awaitPass(from)
		}
		if err != nil {
			return nil, err
		}
		return t.lateRowsOf(from, tracked)
	}
	late, restarted, err := t.settleOrRead(from, s, tracked)
	if restarted && err == nil {
		return t.lateRowsOf(from, tracked)
	}
	for row := range late.sorted() {
		if errors.Is(row.err, ErrEncodingMismatch) { // The program is at fault, and can't tell what the row matches.
			return nil, row.err
		}
	}
	return late, err
}

// settleOrRead stores the marked rows and restarts the source, or else returns them.
func (t *core) settleOrRead(from source, s migrationState, tracked bool) (_ lateRows, restarted bool, _ error) {
	marks := from.untracked()
	if _, isUpdate := asUpdate(from); isUpdate && tracked {
		marks = from
	} else if !s.marked {
		return nil, false, nil
	}
	late, err := t.readLate(marks, s)
	// A row on which a migration fails stays marked, and must not cost every query a write.
	canMigrate := errors.Is(err, errTooManyLate)
	for _, row := range late {
		canMigrate = canMigrate || row.err == nil
	}
	if canMigrate && maySettle(from) {
		ctx, db := from.store()
		if done, err := t.settleAll(ctx, db); done.outdates(len(late), err) {
			return nil, true, from.restart()
		}
	}
	return late, false, err
}

var errTooManyLate = errors.New("old programs have created too many rows to migrate in memory; call Prepare")

// readLate migrates the marked rows in memory.
func (t *core) readLate(from source, s migrationState) (lateRows, error) {
	late := lateRows{}
	size := 0
	for marked, err := range t.markedRows(from, t.marksPrefix()) {
		var mark rowMark
		if err == nil {
			mark, err = parseMark(marked.mark, marked.row)
		}
		if err != nil {
			return nil, err
		}
		owed := s.owed(s.expected, t.rowKey(marked.row.Key), mark)
		if !mark.IsLate() || len(owed) == 0 {
			continue
		}
		row := t.migrateInMemory(owed, marked.row)
		late[string(row.Key)] = row
		size += len(row.Value)
		if len(late) > maxLateRows || size > maxLateBytes {
			return nil, fmt.Errorf("table %s: %w", t.name, errTooManyLate)
		}
	}
	return late, nil
}

// checkLateRows fails if a migration gives another row one of the values that a put adds to a unique index.
func (t *core) checkLateRows(tx *txn.Tx, x *index, rowKey []byte, added []string) error {
	if len(t.declaredMigrations()) == 0 {
		return nil
	}
	c, err := t.readAnyCatalog(inTx{tx})
	if err != nil || !isMarked(c) {
		return err
	}
	from := inTx{tx}.untracked()
	s, err := t.migrationsAt(from)
	if err != nil || !s.marked {
		return err
	}
	var late lateRows
	if hasConversion(s.unfinished(t.declaredMigrations())) {
		late, err = t.readLate(from, s)
	} else {
		late, _, err = t.settleOrRead(from, s, false)
	}
	if err != nil {
		return err
	}
	for row := range late.sorted() {
		if row.deleted || row.err != nil {
			continue
		}
		if err := t.checkRow(from, x, rowKey, added, row.Item); err != nil {
			return err
		}
	}
	return nil
}

// settlement counts the late rows that a reader has stored, and those that it could not.
type settlement struct{ stored, failed int }

// outdates reports whether a reader that has migrated some rows in memory must read them again. A row that it has
// neither stored nor failed on was written by another program, whose result counts. err is the error of settling.
func (s settlement) outdates(rows int, err error) bool {
	return s.stored > 0 || (err == nil && s.failed < rows)
}

// settleAll passes once over the marked rows.
func (t *core) settleAll(ctx context.Context, db model.DB) (done settlement, _ error) {
	for next := []byte(nil); ; {
		rowKeys, err := listKeys(&snapshot{ctx: ctx, db: db}, t.marksPrefix(), next, defaultBatchRows)
		if len(rowKeys) == 0 {
			return done, err
		}
		batch, err := t.settle(ctx, db, t.storeKeys(rowKeys))
		done.stored += batch.stored
		done.failed += batch.failed
		if err != nil || len(rowKeys) < defaultBatchRows {
			return done, err
		}
		next = successor(rowKeys[len(rowKeys)-1])
	}
}

// settle runs the declared migrations that rows owe, and removes the marks that are no longer needed. A row on which
// a migration fails stays as it is, and its readers get the error.
func (t *core) settle(ctx context.Context, db model.DB, storeKeys [][]byte) (done settlement, _ error) {
	err := inBatches(ctx, db, len(storeKeys), func(tx *txn.Tx, limit *batchLimit) (more bool, _ error) {
		if missing, err := t.isMissing(tx); missing || err != nil { // It was dropped, and must not come back.
			return false, err
		}
		if _, err := t.register(tx); err != nil {
			return false, err
		}
		if err := (inTx{tx}).confirm(); err != nil {
			return false, err
		}
		s, err := t.readMigrations(inTx{tx}.untracked())
		if err != nil {
			return false, err
		}
		t.prefetchRows(tx, storeKeys[:min(limit.size, len(storeKeys))])
		passed, migrated, failed := 0, 0, 0
		for ; passed < len(storeKeys) && !limit.reached(); passed++ {
			owed, err := t.settleRow(tx, s, storeKeys[passed], limit)
			if tx.Err() != nil {
				return false, tx.Err()
			}
			if err != nil {
				failed++
			} else if owed {
				migrated++
			}
		}
		tx.OnCommit(func(model.Revision) {
			storeKeys = storeKeys[passed:]
			done.stored += migrated
			done.failed += failed
		})
		return passed < len(storeKeys), nil
	})
	return done, err
}

// settleRow reports whether the row has owed a migration. An error that doesn't fail tx has changed nothing.
func (t *core) settleRow(tx *txn.Tx, s migrationState, storeKey []byte, limit *batchLimit) (bool, error) {
	row, found, err := inTx{tx}.get(storeKey)
	if err != nil {
		return false, err
	}
	row.Key = bytes.Clone(storeKey)
	mark, err := t.readMark(inTx{tx}, row)
	if err != nil {
		return false, err
	}
	if !found { // A program of release 0.11 has deleted it.
		limit.add(0)
		return false, t.writeMark(tx, row, rowMark{stored: mark.stored})
	}
	step := rowMigration{row: row, owed: s.owed(s.expected, t.rowKey(storeKey), mark)}
	step.mark = s.paid(step.owed, t.rowKey(storeKey), mark)
	step.late = mark.IsLate()
	if len(step.owed) == 0 && !step.mark.IsEmpty() {
		limit.add(len(row.Value))
		return false, nil
	}
	step.data, step.err = t.migrateRow(tx, step, limit)
	return len(step.owed) > 0, t.writeMigrated(tx, step)
}

// settleForPrepare migrates the marked rows. If none remains, it lets the writers stop looking for marks.
func (t *core) settleForPrepare(ctx context.Context, db model.DB) error {
	if len(t.declaredMigrations()) == 0 {
		return nil
	}
	_, err := t.settleAll(ctx, db)
	if err == nil {
		err = maintain(ctx, db, func(tx *txn.Tx) error {
			if empty, err := isEmpty(inTx{tx}, t.marksPrefix()); !empty || err != nil {
				return err
			}
			return t.setMarked(tx, false)
		})
	}
	// A program without the right or the space to write must start all the same. It migrates the rows in memory.
	if errors.Is(err, fault.ErrPermanent) || errors.Is(err, model.ErrQuota) {
		return nil
	}
	return err
}

// isLate reports whether an old program has written a row that has not been migrated. Its stored value says nothing
// about its entries in a new index. An error is kept in the transaction.
func (t *core) isLate(tx *txn.Tx, storeKey []byte) bool {
	row, found, _ := inTx{tx}.get(storeKey)
	if !found || len(t.declaredMigrations()) == 0 {
		return false
	}
	mark, _ := t.readMark(inTx{tx}, row)
	return mark.IsLate()
}
