package table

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
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/internal/table/tablekey"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// integer lists the key types for which NextID works.
type integer interface {
	~int | ~int8 | ~int16 | ~int32 | ~int64 | ~uint | ~uint8 | ~uint16 | ~uint32 | ~uint64
}

// NextID returns a key for a new row. It is at least 1, and greater than the table's keys and than the IDs that any
// program got before the call. Concurrent calls get different IDs, and never conflict.
//
// An undo or a restore to an earlier point does not take IDs back: NextID repeats none that the store or its archive
// has recorded. It waits while a replacement swaps the store, or up to 15 seconds if that is interrupted.
//
// NextID is one read and one write of its own, also when a transaction calls it. An ID that is not used leaves a gap.
// NextID fails once the IDs exceed the range of K or of an int64.
func NextID[K integer, V any](ctx context.Context, db model.DB, t *Table[K, V]) (K, error) {
	id, err := t.core.nextID(ctx, db)
	if err != nil {
		return 0, fmt.Errorf("table %s: next ID: %w", t.core.name, err)
	}
	if int64(K(id)) != id {
		return 0, t.core.invalid("next ID",
			fmt.Errorf("%d does not fit a key of type %T; declare a wider one", id, K(0)))
	}
	return K(id), nil
}

func (t *core) counterKey() []byte { return tablecatalog.CounterKey(t.name) }

// holdPause paces the attempts of NextID while its store is being replaced.
var holdPause = clock.Backoff{First: 20 * time.Millisecond, Max: 500 * time.Millisecond}

func (t *core) nextID(ctx context.Context, db model.DB) (int64, error) {
	// Inside the write, a descending range would visit every row, and fail on a large table.
	last, err := db.Range(ctx, model.RangeOptions{Prefix: []byte(t.rows), Reverse: true, Limit: 1, KeysOnly: true})
	if err != nil {
		return 0, err
	}
	highest, err := t.highestID(last.Items)
	if err != nil {
		return 0, err
	}
	// A replacement holds the counter, because its new store can't learn of IDs that are handed out after that.
	draw := model.If(model.CreateRevision(tablecatalog.HoldKey(t.name)).Equals(0)).Then(model.Add(t.counterKey(), 1))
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
		if err := maintain(ctx, db, func(tx *txn.Tx) error { return t.raiseCounter(tx, highest) }); err != nil {
			return 0, err
		}
	}
}

// awaitRelease waits until the counter is no longer held. It only reads, because a restore counts each attempt to
// draw an ID as a used one.
func (t *core) awaitRelease(ctx context.Context, db model.DB) error {
	for pause := holdPause.After(0); ; pause = holdPause.After(pause) {
		if err := clock.Sleep(ctx, pause); err != nil {
			return fmt.Errorf("the store is being replaced: %w", err)
		}
		_, err := db.Get(ctx, tablecatalog.HoldKey(t.name))
		if errors.Is(err, model.ErrNotFound) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// highestID returns the key of the last row, or 0 if there is none or that is negative.
func (t *core) highestID(lastRow []model.Item) (int64, error) {
	if len(lastRow) == 0 {
		return 0, nil
	}
	if _, err := t.decodeKey(lastRow[0].Key); err != nil {
		return 0, err
	}
	// A negative key has a minus sign, and does not parse.
	key, _ := strconv.ParseUint(string(t.rowKey(lastRow[0].Key)), 10, 64)
	if key >= math.MaxInt64 {
		return 0, fmt.Errorf("no int64 is greater than the key %d", key)
	}
	return int64(key), nil
}

// coverIDs raises the counter of a table with integer keys to the keys of rows.
func (t *core) coverIDs(tx *txn.Tx, rows []encodedRow) error {
	if t.encoding().Key != string(tablekey.Int) {
		return nil
	}
	var highest int64
	for _, row := range rows {
		// A key that does not parse is negative, or greater than any ID.
		if id, err := strconv.ParseUint(string(t.rowKey(row.storeKey)), 10, 63); err == nil {
			highest = max(highest, int64(id))
		}
	}
	// The counter never falls, so a batch below it need not conflict with NextID.
	if last, err := t.lastID(inTx{tx}.untracked()); err != nil || last >= highest {
		return err
	}
	return t.raiseCounter(tx, highest)
}

// raiseCounter moves the counter past the keys that were put without it. It never lowers the counter.
func (t *core) raiseCounter(tx *txn.Tx, highest int64) error {
	last, err := t.lastID(inTx{tx})
	if err == nil && last < highest {
		tx.Put(t.counterKey(), strconv.AppendInt(nil, highest, 10))
	}
	return err
}

func (t *core) lastID(from source) (int64, error) {
	item, found, err := from.get(t.counterKey())
	if err != nil {
		return 0, err
	}
	return model.Add(t.counterKey(), 0).Sum(item, found)
}
