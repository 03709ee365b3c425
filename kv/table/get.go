package table

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// get returns the value of a row in a transaction.
func (t *core) get(tx *txn.Tx, storeKey []byte) (any, error) {
	item, found, err := t.getMigrated(inTx{tx}, storeKey)
	if err != nil || !found {
		return nil, t.errorOfRow(storeKey, cmp.Or(err, model.ErrNotFound))
	}
	var row decoded
	row.value, row.unknown, row.err = t.decodeValue(storeKey, item.Value)
	if row.unknown {
		row = t.checkRenamed(t.stateAt(inTx{tx}), item, row)
		noteUnknown(tx, storeKey)
	}
	return t.localize(row.value), row.err
}

// getOn returns the value of a row in a store.
func (t *core) getOn(ctx context.Context, db model.DB, level model.ReadLevel, storeKey []byte) (any, error) {
	item, found, err := t.getAt(ctx, db, level, storeKey)
	if err != nil || !found {
		return nil, t.errorOfRow(storeKey, cmp.Or(err, model.ErrNotFound))
	}
	var row decoded
	row.value, row.unknown, row.err = t.decodeValue(storeKey, item.Value)
	if row.unknown {
		row = t.checkRenamed(t.stateAt(&snapshot{db: db, asked: level}), item, row)
	}
	return t.localize(row.value), row.err
}

// getRow reads a row. One that has expired is not found.
func (t *core) getRow(from source, storeKey []byte) (model.Item, bool, error) {
	item, found, err := from.get(storeKey)
	if err == nil {
		err = t.checkEncodingAt(from, item.ModRevision)
	}
	if err != nil || !found {
		return model.Item{}, false, err
	}
	if expired, err := t.isExpired(from, t.rowKey(storeKey), item.Lease); expired || err != nil {
		return model.Item{}, false, err
	}
	return item, true, nil
}

// getAt is getMigrated outside a transaction.
func (t *core) getAt(ctx context.Context, db model.DB, level model.ReadLevel, key []byte) (model.Item, bool, error) {
	if level == model.Linearizable && len(t.declaredMigrations()) == 0 {
		item, found, err := t.getLatest(ctx, db, key)
		if !found || !t.assumes.Load() || len(t.expectedAt(&snapshot{db: db})) == 0 {
			return item, found, err
		}
	}
	from := &snapshot{ctx: ctx, db: db, asked: level}
	item, found, err := t.getMigrated(from, key)
	if restartAfter(from, err) {
		return t.getMigrated(from, key)
	}
	for errors.Is(err, model.ErrCompacted) && from.restarts() < maxRestarts && from.restart() == nil {
		item, found, err = t.getMigrated(from, key)
	}
	return item, found, err
}

// getLatest is a linearizable getAt. It takes one read, and a second if the row has a lease.
func (t *core) getLatest(ctx context.Context, db model.DB, storeKey []byte) (model.Item, bool, error) {
	item, found, err := optional(db.Get(ctx, storeKey))
	if err == nil {
		err = t.checkEncoding(ctx, db, item.ModRevision)
	}
	if err != nil || item.Lease == 0 {
		return item, found, err
	}
	// Read the row again, at the same revision as its deadline.
	both, err := getLatestKeys(ctx, db, [][]byte{storeKey, join(t.deadlines, t.rowKey(storeKey))})
	if errors.Is(err, model.ErrTooLarge) {
		return t.getRow(&snapshot{ctx: ctx, db: db}, storeKey)
	} else if err != nil {
		return item, false, err
	}
	return both[0], both[0].ModRevision != 0 && !hasPassed(deadlineOf(both[0], both[1]), time.Now()), nil
}

// getLatestKeys reads keys linearizably, up to defaultBatchRows at one revision. The item of a missing
// key is zero.
func getLatestKeys(ctx context.Context, db model.DB, keys [][]byte) (items []model.Item, err error) {
	for keys := range slices.Chunk(keys, defaultBatchRows) {
		result, err := db.Txn(ctx, getsOf(keys))
		if err != nil {
			return nil, err
		}
		for _, r := range result.Results {
			items = append(items, r.Item)
		}
	}
	return items, nil
}
