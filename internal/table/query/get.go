package query

import (
	"cmp"
	"context"
	"errors"

	"github.com/ledgerkv/ledgerkv/internal/table/schema"
	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// Get returns the value of a row in a transaction.
func (t *Table) Get(tx *txn.Tx, storeKey []byte) (any, error) {
	item, found, err := t.migrate.Get(source.In(tx), storeKey)
	if err != nil || !found {
		return nil, t.schema.ErrorOfRow(storeKey, cmp.Or(err, model.ErrNotFound))
	}
	var row schema.Decoded
	row.Value, row.Unknown, row.Err = t.schema.DecodeValue(storeKey, item.Value)
	if row.Unknown {
		row = t.schema.CheckRenamed(t.schema.StateAt(source.In(tx)), item, row)
		source.NoteUnknown(tx, storeKey)
	}
	return t.schema.Localize(row.Value), row.Err
}

// GetOn returns the value of a row in a store.
func (t *Table) GetOn(ctx context.Context, db model.DB, level model.ReadLevel, storeKey []byte) (any, error) {
	item, found, err := t.getAt(ctx, db, level, storeKey)
	if err != nil || !found {
		return nil, t.schema.ErrorOfRow(storeKey, cmp.Or(err, model.ErrNotFound))
	}
	var row schema.Decoded
	row.Value, row.Unknown, row.Err = t.schema.DecodeValue(storeKey, item.Value)
	if row.Unknown {
		row = t.schema.CheckRenamed(t.schema.StateAt(source.AtLevel(ctx, db, level)), item, row)
	}
	return t.schema.Localize(row.Value), row.Err
}

// getAt reads a row in its migrated form, outside a transaction.
func (t *Table) getAt(ctx context.Context, db model.DB, level model.ReadLevel, key []byte) (model.Item, bool, error) {
	if level == model.Linearizable && len(t.schema.Migrations()) == 0 {
		item, found, err := t.rows.GetLatest(ctx, db, key)
		if !found || !t.owed.AssumesAny() || len(t.owed.ExpectedAt(source.Latest(ctx, db))) == 0 {
			return item, found, err
		}
	}
	from := source.AtLevel(ctx, db, level)
	item, found, err := t.migrate.Get(from, key)
	if source.RestartAfter(from, err) {
		return t.migrate.Get(from, key)
	}
	for errors.Is(err, model.ErrCompacted) && from.Restarts() < source.MaxRestarts && from.Restart() == nil {
		item, found, err = t.migrate.Get(from, key)
	}
	return item, found, err
}
