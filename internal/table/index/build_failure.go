package index

import (
	"context"
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/table/schema"
	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// indexInBatches is InBatches for a batch that calls indexRow. Only a failed transaction shows that one row exceeds
// its limits. The batch then runs again, and treats the row like any other that can't be indexed.
func (b *builder) indexInBatches(ctx context.Context, batch func(*txn.Tx, *source.BatchLimit) (bool, error)) error {
	for {
		err := source.InBatches(ctx, b.db, b.batchRows, batch)
		switch {
		case b.table.schema.IsAboutRow(err):
			return b.recordFailure(ctx, err)
		case !errors.Is(err, model.ErrTooLarge), b.lastRow == b.largeRow:
			return source.AfterBatches(err)
		}
		b.largeRow = b.lastRow
		b.tooLarge = err
	}
}

// recordFailure stores why a build has stopped, for queries and operators. The reason is part of the progress, because
// the restores of older releases don't recognize a catalog with a new state or field.
func (b *builder) recordFailure(ctx context.Context, cause error) error {
	// If this fails, the build shows as interrupted, and the caller still learns the cause.
	_ = source.Maintain(ctx, b.db, func(tx *txn.Tx) error {
		if _, r, err := b.readRecord(tx); err != nil || r.Built() {
			return err
		}
		at, err := b.table.schema.ReadProgress(source.In(tx), b.keys().Progress())
		failure := fmt.Sprintf("%.1000s", fault.Reason(cause))
		if at.Failure != failure { // Each query of the index tries the build again.
			at.Failure = failure
			schema.WriteProgress(tx, b.keys().Progress(), at)
		}
		return err
	})
	if !errors.As(cause, new(*model.InvalidError)) {
		return cause // It doesn't claim that nothing was done, and programs may assert its type.
	}
	return fmt.Errorf("table %s: the build of index %s has failed, and keeps its entries so far; "+
		"change the row and build again, or drop the index: %w", b.table.schema.Name, b.index.Name, fault.Reason(cause))
}
