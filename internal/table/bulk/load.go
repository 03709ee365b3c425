package bulk

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/session/once"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/table/rows"
	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// Load puts rows up to the first that is invalid or refused, and returns how many it has stored.
func (t *Table) Load(
	ctx context.Context, db model.DB, all iter.Seq2[rows.EncodedRow, error], opts Options,
) (int, error) {
	l := loader{Call: Call{Opts: opts}, table: t, db: db}
	return l.Result(l.load(ctx, all))
}

type loader struct {
	Call
	table *Table
	db    model.DB
	// waiting has the rows that are taken from the sequence and not yet stored.
	waiting []rows.EncodedRow
	// expiring counts the stored rows that have needed a lease.
	expiring int
}

func (l *loader) load(ctx context.Context, rows iter.Seq2[rows.EncodedRow, error]) error {
	if err := l.table.schema.CheckBatchRows(l.Opts.BatchRows); err != nil {
		return err
	}
	empty := source.BatchLimit{Size: cmp.Or(l.Opts.BatchRows, source.DefaultBatchRows)}
	limit := empty
	for row, invalid := range rows {
		if invalid != nil {
			return cmp.Or(l.flush(ctx), invalid)
		}
		l.waiting = append(l.waiting, row)
		limit.Add(len(row.StoreKey) + len(row.Data))
		if !limit.Reached() {
			continue
		}
		if err := l.flush(ctx); err != nil {
			return err
		}
		limit = empty
	}
	return l.flush(ctx)
}

// flush stores the waiting rows, up to the first that is refused.
func (l *loader) flush(ctx context.Context) error {
	err := l.store(ctx, true)
	// The counter's key must not stop a load into a full store, or by a user who may write only rows.
	permanent := errors.Is(err, fault.ErrPermanent) && !errors.Is(err, once.ErrUncertain)
	if permanent || errors.Is(err, model.ErrQuota) {
		return l.store(ctx, false)
	}
	return err
}

func (l *loader) store(ctx context.Context, raiseCounter bool) error {
	if len(l.waiting) == 0 {
		return nil
	}
	var refusal error
	err := source.InBatches(ctx, l.db, len(l.waiting), func(tx *txn.Tx, limit *source.BatchLimit) (more bool, _ error) {
		batch := l.waiting[:min(limit.Size, len(l.waiting))]
		expiring, err := l.table.rows.GrantLeases(tx, batch, l.expiring)
		if err != nil {
			return false, err
		}
		var stored int
		stored, refusal = l.table.rows.PutRows(tx, batch)
		if tx.Err() != nil || stored == 0 {
			return false, cmp.Or(tx.Err(), refusal)
		}
		if raiseCounter {
			if err := l.table.rows.CoverIDs(tx, l.waiting[:stored]); err != nil {
				return false, err
			}
		}
		tx.OnCommit(func(model.Revision) {
			l.waiting = slices.Delete(l.waiting, 0, stored)
			l.expiring += expiring
			l.Committed(stored)
		})
		return refusal == nil && stored < len(l.waiting), nil
	})
	return cmp.Or(err, refusal)
}
