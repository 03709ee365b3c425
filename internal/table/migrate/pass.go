package migrate

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/table/owed"
	"github.com/ledgerkv/ledgerkv/internal/table/schema"
	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// Run runs what remains of a migration. Each batch commits its rows together with its position.
func (t *Table) Run(ctx context.Context, db model.DB, m schema.Migration, report func(rows int)) error {
	key := t.schema.MigrationKey(m)
	return source.InBatches(ctx, db, 0, func(tx *txn.Tx, limit *source.BatchLimit) (more bool, err error) {
		at, err := t.resumePass(tx, m)
		if err != nil {
			return false, err
		}
		if at.Done {
			return false, nil
		}
		at.Checked = nil
		if more, err = t.migrateBatch(tx, m, &at, limit); err != nil {
			return false, err
		}
		if !more {
			at.Finish(tx.Revision())
		}
		schema.WriteProgress(tx, key, at)
		tx.OnCommit(func(model.Revision) { report(at.Rows) })
		return more, nil
	})
}

// resumePass returns the position of a migration, which it begins if necessary.
func (t *Table) resumePass(tx *txn.Tx, m schema.Migration) (tablecatalog.Progress, error) {
	at, err := t.schema.ReadProgress(source.In(tx), t.schema.MigrationKey(m))
	if err != nil || at.Done {
		return at, err
	}
	if !at.Begun {
		if missing, err := t.schema.IsMissing(tx); missing || err != nil { // It was dropped, and must not come back.
			return tablecatalog.Progress{Done: true}, err
		}
		before, err := t.schema.OpenCatalog(tx)
		if err != nil {
			return at, err
		}
		if _, err := t.schema.RecordDeclarations(tx, before); err != nil {
			return at, err
		}
		if err := t.owed.BeginMigrations(tx, before); err != nil {
			return at, err
		}
	}
	if m.Convert != nil && at.Rows == 0 {
		if err := t.schema.ForgetErased(tx); err != nil {
			return at, err
		}
	}
	return t.schema.ReadProgress(source.In(tx), t.schema.MigrationKey(m))
}

// migrateBatch passes the next rows. It computes all new values before it writes the first, so that a client can read
// what their indexes need in one request.
func (t *Table) migrateBatch(
	tx *txn.Tx, m schema.Migration, at *tablecatalog.Progress, limit *source.BatchLimit,
) (more bool, _ error) {
	steps, err := t.planBatch(tx, m, at.Next, limit)
	if err == nil {
		err = t.prefetchMigrated(tx, steps)
	}
	if err != nil {
		return false, err
	}
	earlier := at.Rows
	for _, step := range steps {
		item := step.row
		err := t.writeMigrated(tx, step)
		// A conversion that has begun goes right up to a bad row, so that a put can replace that one.
		stopsShort := m.Convert != nil && 0 < earlier && earlier < at.Rows
		if err != nil && stopsShort && tx.Err() == nil {
			return true, nil
		}
		if err != nil {
			return false, err
		}
		at.Pass(t.schema.RowKey(item.Key))
	}
	return limit.Reached(), nil
}

// planBatch migrates rows in memory, from the row key first on, up to the limit or a row that fails. A row that an old
// program has created may owe earlier migrations too.
func (t *Table) planBatch(
	tx *txn.Tx, m schema.Migration, first []byte, limit *source.BatchLimit,
) (steps []rowMigration, _ error) {
	s, err := t.owed.ReadState(source.In(tx).Untracked())
	if err != nil {
		return nil, err
	}
	place := slices.IndexFunc(s.Expected, func(other schema.Migration) bool { return other.Name == m.Name })
	due := s.Expected[:place+1]
	behind := s.AfterPass(m)
	var markOf source.RelatedKeys
	if s.Marked {
		markOf = func(row model.Item) [][]byte { return t.owed.MarkKeys(row.Key) }
	}
	for item, err := range tx.Internal().Reader.Range(source.StartingAt(t.schema.Rows, first, limit.Size), markOf) {
		if err != nil {
			return nil, err
		}
		step := rowMigration{row: item, converts: m.Convert != nil}
		var mark owed.Mark
		if s.Marked {
			mark, step.err = t.owed.ReadMark(source.In(tx), item)
		}
		if step.err == nil {
			step.owed = s.Owed(due, t.schema.RowKey(item.Key), mark)
			step.mark = behind.Paid(step.owed, t.schema.RowKey(item.Key), mark)
			step.byOldProgram = mark.IsLate()
			step.data, step.err = t.migrateRow(tx, step, limit)
		}
		steps = append(steps, step)
		failed := step.err != nil && !errors.Is(step.err, schema.ErrDeleteRow)
		if failed || limit.Reached() {
			break
		}
	}
	return steps, tx.Err()
}

// prefetchMigrated reads ahead for writeMigrated.
func (t *Table) prefetchMigrated(tx *txn.Tx, steps []rowMigration) error {
	if !source.Prefetches(tx) {
		return nil
	}
	c, err := t.schema.ReadAnyCatalog(source.In(tx))
	if err != nil {
		return err
	}
	var plan source.ReadPlan
	for _, step := range steps {
		switch {
		case errors.Is(step.err, schema.ErrDeleteRow):
			t.rows.PlanWrite(&plan, c, step.row.Key, nil)
		case step.err == nil && !bytes.Equal(step.data, step.row.Value):
			t.rows.PlanWrite(&plan, c, step.row.Key, step.data)
			t.rows.PlanExpiry(&plan, step.row)
		}
	}
	plan.Fetch(tx)
	return nil
}

// rowMigration is the work on one stored row.
type rowMigration struct {
	row  model.Item
	owed []owed.Step
	// mark is the row's mark afterwards.
	mark owed.Mark
	// converts is set in the pass of a conversion.
	converts bool
	// byOldProgram is set if an old program has created the row after a migration began.
	byOldProgram bool
	// data and err are the results of migrateRow.
	data []byte
	err  error
}

// migrateRow returns the new value of a row, and counts it in the batch. It also migrates a row that has expired,
// because the clock may be wrong.
func (t *Table) migrateRow(tx *txn.Tx, step rowMigration, limit *source.BatchLimit) (data []byte, _ error) {
	c, err := t.schema.ReadAnyCatalog(source.In(tx))
	if err != nil {
		return nil, err
	}
	t.schema.StateAt(source.In(tx)).Owner.Migrating(func() { data, err = t.owed.MigratedBy(c, step.owed, step.row) })
	limit.Add(max(len(step.row.Value), len(data))) // A migration may make small rows large.
	return data, err
}

// writeMigrated stores the outcome of migrateRow, or returns its error.
func (t *Table) writeMigrated(tx *txn.Tx, step rowMigration) error {
	register := t.rows.Register
	if step.converts {
		register = t.schema.RegisterConverted
	}
	row := step.row
	row.Value = step.data
	if errors.Is(step.err, schema.ErrDeleteRow) {
		return t.rows.Delete(tx, row.Key)
	}
	if err := cmp.Or(step.err, t.owed.CheckMark(row.Key, step.mark)); err != nil {
		return err
	}
	if bytes.Equal(row.Value, step.row.Value) {
		return t.owed.WriteMark(tx, row, step.mark)
	}
	c, err := register(tx)
	if err != nil {
		return err
	}
	if err := t.rows.Rewrite(tx, c, step.row, row.Value, step.byOldProgram); err != nil {
		return err
	}
	return t.owed.WriteMark(tx, row, step.mark)
}
