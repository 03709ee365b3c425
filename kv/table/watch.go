package table

import (
	"context"
	"iter"
	"time"

	"github.com/ledgerkv/ledgerkv/kv/mirror"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// WatchOptions configure Table.Watch. By default, a watch delivers the changes made after the call.
type WatchOptions struct {
	// Initial makes the first batch hold all current rows. That batch is delivered even if the table
	// is empty. With Initial, Revision must be 0.
	Initial bool
	// Revision is the first revision to deliver. To resume a watch, pass the last batch's Revision
	// plus one.
	Revision model.Revision
	// Previous makes the watch fill in Event.Previous.
	Previous bool
}

// Batch holds changes to a table's rows. The changes of one revision are never split across
// batches. Events are in revision order, except in the batch of current rows that
// WatchOptions.Initial requests.
type Batch[K, V any] struct {
	// Revision is the revision up to which every change has been delivered.
	Revision model.Revision
	Events   []Event[K, V]
}

// Event is a change of a row.
type Event[K, V any] struct {
	// Row is the row after the change. Its Value is zero if the row was deleted.
	Row[K, V]
	// Deleted reports that the row was deleted, or that the store has removed it after its TTL.
	Deleted bool
	// Previous is the value before the change, if WatchOptions.Previous is set. It is nil if the row
	// did not exist or could not be decoded.
	Previous *V
	// Err is a *DecodeError if Row could not be decoded. Such an error does not end the watch.
	Err error
}

// Watch yields the changes of the table's rows until ctx ends. An error ends the sequence. Watch
// yields the same errors as db.Watch, such as kv.ErrCompacted. To recover from kv.ErrCompacted
// automatically, use [Table.Mirror] instead.
func (t *Table[K, V]) Watch(ctx context.Context, db model.DB, opts WatchOptions) iter.Seq2[Batch[K, V], error] {
	changes := db.Watch(ctx, model.WatchOptions{
		Prefix: []byte(t.core.rows), Initial: opts.Initial, Revision: opts.Revision, Previous: opts.Previous,
	})
	return func(yield func(Batch[K, V], error) bool) {
		initial := opts.Initial
		for raw, err := range changes {
			if err == nil {
				raw.Events, err = t.core.checkEvents(ctx, db, raw.Events, initial)
			}
			initial = false
			batch := Batch[K, V]{Revision: raw.Revision, Events: make([]Event[K, V], len(raw.Events))}
			for i, e := range raw.Events {
				batch.Events[i] = t.decodeEvent(e)
			}
			if !yield(batch, err) || err != nil {
				return
			}
		}
	}
}

// checkEvents checks the encoding of a batch. From an initial batch, it removes the expired rows.
func (t *core) checkEvents(
	ctx context.Context, db model.DB, events []model.Event, initial bool,
) (kept []model.Event, err error) {
	if len(events) == 0 {
		return nil, nil
	}
	if !initial {
		if err := t.checkEncoding(ctx, db, events[len(events)-1].Item.ModRevision); err != nil {
			return nil, err
		}
		return events, nil
	}
	rows := make([]model.Item, len(events))
	for i, e := range events {
		rows[i] = e.Item
	}
	deadlines, err := t.watchedDeadlines(ctx, db, rows)
	now := time.Now()
	for i, deadline := range deadlines {
		if !hasPassed(deadline, now) {
			kept = append(kept, events[i])
		}
	}
	return kept, err
}

// watchedDeadlines checks the encoding of rows, and returns their latest deadlines. If a deadline has
// changed, so has its row, which the watch then delivers again.
func (t *core) watchedDeadlines(ctx context.Context, db model.DB, rows []model.Item) ([]time.Time, error) {
	var newest model.Revision
	for _, row := range rows {
		newest = max(newest, row.ModRevision)
	}
	if err := t.checkEncoding(ctx, db, newest); err != nil {
		return nil, err
	}
	return t.deadlinesOf(db, rows, func(keys [][]byte) ([]model.Item, error) { return getLatestKeys(ctx, db, keys) })
}

func (t *Table[K, V]) decodeEvent(raw model.Event) (e Event[K, V]) {
	row := decoded{revision: raw.Item.ModRevision}
	if raw.Deleted {
		row.key, row.err = t.core.decodeKey(raw.Item.Key)
	} else {
		row = t.core.decode(raw.Item)
	}
	e.Deleted = raw.Deleted
	e.Row, e.Err = typedRow[K, V](t.core, row)
	if raw.Previous != nil {
		if previous, _, err := t.core.decodeValue(raw.Item.Key, raw.Previous.Value); err == nil {
			e.Previous = t.core.localize(previous).(*V)
		}
	}
	return e
}

// Mirror returns an in-memory copy of the table's rows. The copy is kept up to date until ctx ends,
// the mirror is closed, or a permanent error occurs. Mirror does not block: the first read of the
// copy waits until the rows are loaded.
func (t *Table[K, V]) Mirror(ctx context.Context, db model.DB) *mirror.Mirror[K, V] {
	return mirror.NewTyped(ctx, db, mirror.Options{Prefix: []byte(t.core.rows)}, mirror.Codec[K, V]{
		EncodeKey: t.storeKey,
		Decode: func(item model.Item) (K, V, error) {
			row, err := typedRow[K, V](t.core, t.core.decode(item))
			return row.Key, row.Value, err
		},
		Deadlines: func(ctx context.Context, rows []model.Item) ([]time.Time, error) {
			return t.core.watchedDeadlines(ctx, db, rows)
		},
	})
}
