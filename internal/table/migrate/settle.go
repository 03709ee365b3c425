package migrate

import (
	"bytes"
	"context"
	"errors"

	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/table/owed"
	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// settlement counts the unmigrated rows that a reader has stored, and those that it could not.
type settlement struct{ stored, failed int }

// outdates reports whether a reader that has migrated some rows in memory must read them again. A row that it has
// neither stored nor failed on was written by another program, whose result counts. err is the error of settling.
func (s settlement) outdates(rows int, err error) bool {
	return s.stored > 0 || (err == nil && s.failed < rows)
}

// settleAll passes once over the marked rows.
func (t *Table) settleAll(ctx context.Context, db model.DB) (done settlement, _ error) {
	for next := []byte(nil); ; {
		rowKeys, err := source.ListKeys(source.Latest(ctx, db), t.owed.MarksPrefix(), next, source.DefaultBatchRows)
		if len(rowKeys) == 0 {
			return done, err
		}
		batch, err := t.settle(ctx, db, t.schema.StoreKeys(rowKeys))
		done.stored += batch.stored
		done.failed += batch.failed
		if err != nil || len(rowKeys) < source.DefaultBatchRows {
			return done, err
		}
		next = source.Successor(rowKeys[len(rowKeys)-1])
	}
}

// settle runs the declared migrations that rows owe, and removes the marks that are no longer needed. A row on which
// a migration fails stays as it is, and its readers get the error.
func (t *Table) settle(ctx context.Context, db model.DB, storeKeys [][]byte) (done settlement, _ error) {
	err := source.InBatches(ctx, db, len(storeKeys), func(tx *txn.Tx, limit *source.BatchLimit) (more bool, _ error) {
		if missing, err := t.schema.IsMissing(tx); missing || err != nil { // It was dropped, and must not come back.
			return false, err
		}
		if _, err := t.rows.Register(tx); err != nil {
			return false, err
		}
		if err := source.In(tx).Confirm(); err != nil {
			return false, err
		}
		s, err := t.owed.ReadState(source.In(tx).Untracked())
		if err != nil {
			return false, err
		}
		t.rows.PrefetchRows(tx, storeKeys[:min(limit.Size, len(storeKeys))])
		passed, migrated, failed := 0, 0, 0
		for ; passed < len(storeKeys) && !limit.Reached(); passed++ {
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
func (t *Table) settleRow(tx *txn.Tx, s owed.State, storeKey []byte, limit *source.BatchLimit) (bool, error) {
	row, found, err := source.In(tx).Get(storeKey)
	if err != nil {
		return false, err
	}
	row.Key = bytes.Clone(storeKey)
	mark, err := t.owed.ReadMark(source.In(tx), row)
	if err != nil {
		return false, err
	}
	if !found { // The row was deleted, or has expired, and its mark remains.
		limit.Add(0)
		return false, t.owed.WriteMark(tx, row, mark.Cleared())
	}
	step := rowMigration{row: row, owed: s.Owed(s.Expected, t.schema.RowKey(storeKey), mark)}
	step.mark = s.Paid(step.owed, t.schema.RowKey(storeKey), mark)
	step.byOldProgram = mark.IsLate()
	if len(step.owed) == 0 && !step.mark.IsEmpty() {
		limit.Add(len(row.Value))
		return false, nil
	}
	step.data, step.err = t.migrateRow(tx, step, limit)
	return len(step.owed) > 0, t.writeMigrated(tx, step)
}

// SettleForPrepare migrates the marked rows. If none remains, it lets the writers stop looking for marks.
func (t *Table) SettleForPrepare(ctx context.Context, db model.DB) error {
	if len(t.schema.Migrations()) == 0 {
		return nil
	}
	_, err := t.settleAll(ctx, db)
	if err == nil {
		err = source.Maintain(ctx, db, func(tx *txn.Tx) error {
			if empty, err := source.IsEmpty(source.In(tx), t.owed.MarksPrefix()); !empty || err != nil {
				return err
			}
			return t.owed.SetMarked(tx, false)
		})
	}
	// A program without the right or the space to write must start all the same. It migrates the rows in memory.
	if errors.Is(err, fault.ErrPermanent) || errors.Is(err, model.ErrQuota) {
		return nil
	}
	return err
}
