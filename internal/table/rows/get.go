package rows

import (
	"context"
	"errors"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Get reads a row. One that has expired is not found.
func (t *Table) Get(from source.Source, storeKey []byte) (model.Item, bool, error) {
	item, found, err := from.Get(storeKey)
	if err == nil {
		err = t.CheckEncodingAt(from, item.ModRevision)
	}
	if err != nil || !found {
		return model.Item{}, false, err
	}
	if expired, err := t.IsExpired(from, t.schema.RowKey(storeKey), item.Lease); expired || err != nil {
		return model.Item{}, false, err
	}
	return item, true, nil
}

// GetLatest is a linearizable Get outside a transaction. It takes one read, and a second if the row has a lease.
func (t *Table) GetLatest(ctx context.Context, db model.DB, storeKey []byte) (model.Item, bool, error) {
	item, found, err := source.Optional(db.Get(ctx, storeKey))
	if err == nil {
		err = t.CheckEncoding(ctx, db, item.ModRevision)
	}
	if err != nil || item.Lease == 0 {
		return item, found, err
	}
	// Read the row again, at the same revision as its deadline.
	deadlineKey := source.Join(t.schema.Deadlines, t.schema.RowKey(storeKey))
	both, err := source.GetLatest(ctx, db, [][]byte{storeKey, deadlineKey})
	if errors.Is(err, model.ErrTooLarge) {
		return t.Get(source.Latest(ctx, db), storeKey)
	} else if err != nil {
		return item, false, err
	}
	return both[0], both[0].ModRevision != 0 && !HasPassed(DeadlineOf(both[0], both[1]), time.Now()), nil
}
