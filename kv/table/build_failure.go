package table

import (
	"context"
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// isAboutRow reports whether an error is caused by a row, and so recurs until that is changed.
func isAboutRow(err error) bool {
	return errors.As(err, new(*rowError)) || errors.As(err, new(*DecodeError)) || errors.Is(err, ErrDuplicate)
}

// indexInBatches is inBatches for a batch that calls indexRow. Only a failed transaction shows that one row exceeds
// its limits. The batch then runs again, and treats the row like any other that can't be indexed.
func (b *builder) indexInBatches(ctx context.Context, batch func(*txn.Tx, *batchLimit) (bool, error)) error {
	for {
		err := inBatches(ctx, b.db, b.batchRows, batch)
		switch {
		case isAboutRow(err):
			return b.recordFailure(ctx, err)
		case !errors.Is(err, model.ErrTooLarge), b.lastRow == b.largeRow:
			return afterBatches(err)
		}
		b.largeRow = b.lastRow
		b.tooLarge = err
	}
}

// recordFailure stores why a build has stopped, for queries and operators. The reason is part of the progress, because
// the restores of older releases don't recognize a catalog with a new state or field.
func (b *builder) recordFailure(ctx context.Context, cause error) error {
	// If this fails, the build shows as interrupted, and the caller still learns the cause.
	_ = maintain(ctx, b.db, func(tx *txn.Tx) error {
		if _, r, err := b.readRecord(tx); err != nil || r.Built() {
			return err
		}
		at, err := readProgress(inTx{tx}, b.keys().Progress())
		failure := fmt.Sprintf("%.1000s", fault.Reason(cause))
		if at.Failure != failure { // Each query of the index tries the build again.
			at.Failure = failure
			writeProgress(tx, b.keys().Progress(), at)
		}
		return err
	})
	if !errors.As(cause, new(*model.InvalidError)) {
		return cause // It doesn't claim that nothing was done, and programs may assert its type.
	}
	return fmt.Errorf("table %s: the build of index %s has failed, and keeps its entries so far; "+
		"change the row and build again, or drop the index: %w", b.table.name, b.index.name, fault.Reason(cause))
}

// unfinishedError explains to a query why an index's build has not completed.
func (t *core) unfinishedError(from source, x *index, r indexRecord) error {
	at, _ := readProgress(bypass(from), t.indexKeys(x.name, r).Progress())
	if at.Failure != "" {
		return t.indexError(x.name, ErrNotBuilt,
			"its build has not completed, because it failed on a row: %s; change the row", at.Failure)
	}
	return t.indexError(x.name, ErrNotBuilt, "its build has not completed on this replica, and kv.Local does not wait")
}
