package table

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// In a half-converted table, neither version can start. So a conversion is rehearsed before it changes a row. If it
// stops at a row all the same, the new version may replace that row.

var errUnconverted = errors.New("its rows are not converted yet")

// registerPut is register for a put. While a conversion is due, it waits for that and restarts the transaction.
func (t *core) registerPut(tx *txn.Tx) (catalog, error) {
	c, refusal := t.register(tx)
	if refusal == nil {
		refusal = t.checkConverted(tx, c)
	}
	if !errors.Is(refusal, ErrEncodingMismatch) {
		return c, refusal
	}
	from := inTx{tx}
	if converts, _ := t.mustConvert(from); !converts { // The refusal says more than its error.
		return c, refusal
	}
	// If only this transaction has the old rows, no pass can convert them.
	if empty, err := isEmpty(bypass(from), t.rows); empty || err != nil {
		return c, cmp.Or(from.fail(err), refusal)
	}
	ctx, db := from.store()
	switch failure := t.awaitMigrations(ctx, db); {
	case failure == nil:
		return c, from.restart()
	case ctx.Err() != nil: // The refusal is permanent, so the caller would not try again.
		return c, from.fail(failure)
	default:
		return c, fmt.Errorf("%w: %w", refusal, failure)
	}
}

// convert runs what remains of a conversion and of its rehearsal.
func (t *core) convert(ctx context.Context, db model.DB, m migration, report func(rows int)) error {
	err := inBatches(ctx, db, maxBatchRows, func(tx *txn.Tx, limit *batchLimit) (bool, error) {
		return t.rehearseBatch(tx, m, limit)
	})
	if err == nil {
		err = t.migrate(ctx, db, m, report)
	}
	if err == nil || ctx.Err() != nil {
		return err
	}
	// The earlier version may now run again, so the next rehearsal has to start over.
	return errors.Join(err, maintain(ctx, db, func(tx *txn.Tx) error {
		at, err := readProgress(inTx{tx}, t.migrationKey(m))
		if at.Checked != nil {
			tx.Delete(t.migrationKey(m))
		}
		return err
	}))
}

// rehearseBatch fails if one of the next rows can't be converted. It writes only its position.
func (t *core) rehearseBatch(tx *txn.Tx, m migration, limit *batchLimit) (more bool, _ error) {
	at, err := readProgress(inTx{tx}, t.migrationKey(m))
	if err != nil || at.Done || at.Rows > 0 {
		return false, err
	}
	c, err := t.readCatalog(inTx{tx})
	from := inTx{tx}.untracked()
	if err := cmp.Or(err, from.confirm()); err != nil {
		return false, err
	}
	for item, err := range each(from, startingAt(t.rows, at.Checked, limit.size)) {
		if err != nil {
			return false, err
		}
		t.stateAt(from).owner.Migrating(func() { err = t.rehearseRow(c, m, item) })
		if err != nil {
			return false, fmt.Errorf("%w; no row was converted, so the earlier version can replace it", err)
		}
		limit.add(len(item.Value))
		if limit.reached() {
			at.Checked = successor(t.rowKey(item.Key))
			writeProgress(tx, t.migrationKey(m), at)
			return true, nil
		}
	}
	return false, nil
}

// rehearseRow makes the checks of a row's conversion that don't depend on other rows.
func (t *core) rehearseRow(c catalog, m migration, item model.Item) error {
	data, err := t.converted(m, item)
	if errors.Is(err, ErrDeleteRow) {
		return nil
	}
	if err != nil || bytes.Equal(data, item.Value) {
		return err
	}
	if len(data) > kvlimit.MaxValueBytes {
		return t.errorOfRow(item.Key, &model.InvalidError{
			Field: "value", Err: model.ErrTooLarge,
			Problem: fmt.Sprintf("expected at most %d bytes, found %d", kvlimit.MaxValueBytes, len(data)),
		})
	}
	item.Value = data
	for _, x := range t.declaredIndexes() {
		r := c.Indexes[x.name]
		if !r.Maintained() {
			continue // A later migration may change the row before this index is built.
		}
		values, err := t.valuesOfRow(x, item)
		if err == nil {
			err = t.checkSize(x.name, t.indexKeys(x.name, r), t.rowKey(item.Key), values)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// replaceUnconvertible puts the row at which a conversion has stopped, and moves the conversion past it, so that the
// new value is not converted. For any other row it returns refusal. REQUIRES: mustConvert has returned true.
func (t *core) replaceUnconvertible(tx *txn.Tx, c catalog, row encodedRow, opts putOptions, refusal error) error {
	pending, err := t.pendingMigrations(inTx{tx})
	if err != nil {
		return err
	}
	m := pending[0]
	at, err := readProgress(inTx{tx}, t.migrationKey(m))
	if err != nil || at.Rows == 0 { // Until it has begun, the table belongs to the earlier version.
		return cmp.Or(err, refusal)
	}
	var next model.Item
	for next, err = range tx.Range(startingAt(t.rows, at.Next, 1)) {
		if err != nil {
			return err
		}
	}
	// A good row must not escape its conversion: the caller may have read it as a V, and be putting it back.
	if !bytes.Equal(next.Key, row.storeKey) || t.canConvert(tx, c, m, next) {
		return refusal
	}
	if err := t.putAdmitted(tx, c, row.storeKey, row.data, opts); err != nil {
		return err
	}
	at.Pass(t.rowKey(row.storeKey))
	writeProgress(tx, t.migrationKey(m), at)
	return nil
}

// canConvert reports whether a conversion would pass a stored row now.
func (t *core) canConvert(tx *txn.Tx, c catalog, m migration, item model.Item) bool {
	data, err := t.converted(m, item)
	if err == nil && !bytes.Equal(data, item.Value) {
		_, err = t.planMigrated(tx, c, item, data, false)
	}
	return err == nil || errors.Is(err, ErrDeleteRow)
}
