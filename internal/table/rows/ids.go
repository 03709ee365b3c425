package rows

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/session/once"
	"github.com/ledgerkv/ledgerkv/internal/api/txscope"
	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/internal/table/tablekey"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

func (t *Table) counterKey() []byte { return tablecatalog.CounterKey(t.schema.Name) }

// holdPause paces the attempts of NextID while its store is being replaced.
var holdPause = clock.Backoff{First: 20 * time.Millisecond, Max: 500 * time.Millisecond}

// NextID returns an ID that is greater than the table's keys, and than all IDs before it.
func (t *Table) NextID(ctx context.Context, db model.DB) (int64, error) {
	// Inside the write, a descending range would visit every row, and fail on a large table.
	lastRow := model.RangeOptions{Prefix: []byte(t.schema.Rows), Reverse: true, Limit: 1, KeysOnly: true}
	last, err := db.Range(ctx, lastRow)
	if err != nil {
		return 0, err
	}
	highest, err := t.highestID(last.Items)
	if err != nil {
		return 0, err
	}
	// A replacement holds the counter, because its new store can't learn of IDs that are handed out after that.
	notHeld := model.CreateRevision(tablecatalog.HoldKey(t.schema.Name)).Equals(0)
	draw := model.If(notHeld).Then(model.Add(t.counterKey(), 1))
	for {
		// Like a commit of Update, the write is repeated until its outcome is known.
		result, err := db.Txn(once.Request(txscope.Maintenance(ctx)), draw)
		if err != nil {
			return 0, err
		}
		if !result.Succeeded {
			if err := t.awaitRelease(ctx, db); err != nil {
				return 0, err
			}
			continue
		}
		if id := result.Results[0].Sum; id > highest {
			return id, nil
		}
		if err := source.Maintain(ctx, db, func(tx *txn.Tx) error { return t.raiseCounter(tx, highest) }); err != nil {
			return 0, err
		}
	}
}

// awaitRelease waits until the counter is no longer held. It only reads, because a restore counts each attempt to
// draw an ID as a used one.
func (t *Table) awaitRelease(ctx context.Context, db model.DB) error {
	for pause := holdPause.After(0); ; pause = holdPause.After(pause) {
		if err := clock.Sleep(ctx, pause); err != nil {
			return fmt.Errorf("the store is being replaced: %w", err)
		}
		_, err := db.Get(ctx, tablecatalog.HoldKey(t.schema.Name))
		if errors.Is(err, model.ErrNotFound) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// highestID returns the key of the last row, or 0 if there is none or that is negative.
func (t *Table) highestID(lastRow []model.Item) (int64, error) {
	if len(lastRow) == 0 {
		return 0, nil
	}
	if _, err := t.schema.DecodeKey(lastRow[0].Key); err != nil {
		return 0, err
	}
	// A negative key has a minus sign, and does not parse.
	key, _ := strconv.ParseUint(string(t.schema.RowKey(lastRow[0].Key)), 10, 64)
	if key >= math.MaxInt64 {
		return 0, fmt.Errorf("no int64 is greater than the key %d", key)
	}
	return int64(key), nil
}

// CoverIDs raises the counter of a table with integer keys to the keys of rows.
func (t *Table) CoverIDs(tx *txn.Tx, rows []EncodedRow) error {
	if t.schema.Encoding().Key != string(tablekey.Int) {
		return nil
	}
	var highest int64
	for _, row := range rows {
		// A key that does not parse is negative, or greater than any ID.
		if id, err := strconv.ParseUint(string(t.schema.RowKey(row.StoreKey)), 10, 63); err == nil {
			highest = max(highest, int64(id))
		}
	}
	// The counter never falls, so a batch below it need not conflict with NextID.
	if last, err := t.lastID(source.In(tx).Untracked()); err != nil || last >= highest {
		return err
	}
	return t.raiseCounter(tx, highest)
}

// raiseCounter moves the counter past the keys that were put without it. It never lowers the counter.
func (t *Table) raiseCounter(tx *txn.Tx, highest int64) error {
	last, err := t.lastID(source.In(tx))
	if err == nil && last < highest {
		tx.Put(t.counterKey(), strconv.AppendInt(nil, highest, 10))
	}
	return err
}

func (t *Table) lastID(from source.Source) (int64, error) {
	item, found, err := from.Get(t.counterKey())
	if err != nil {
		return 0, err
	}
	return model.Add(t.counterKey(), 0).Sum(item, found)
}
