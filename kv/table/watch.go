package table

import (
	"context"
	"iter"
	"sync"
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
	// FailIfBehind makes a watch on an embedded store fail with kv.ErrBehind if the local replica stops keeping up,
	// as on a node that is cut off. By default the watch waits. A remote watch continues at another node instead.
	FailIfBehind bool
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
	// Err is a *DecodeError if Row could not be decoded, or the error of a migration. It does not end the watch.
	Err error
}

// Watch yields the changes of the table's rows until ctx ends. An error ends the sequence. Watch
// yields the same errors as db.Watch, such as kv.ErrCompacted. To recover from kv.ErrCompacted
// automatically, use [Table.Mirror] instead.
//
//go:noinline
func (t *Table[K, V]) Watch(ctx context.Context, db model.DB, opts WatchOptions) iter.Seq2[Batch[K, V], error] {
	changes := t.core.watch(ctx, db, opts)
	return func(yield func(Batch[K, V], error) bool) {
		changes(func(raw watchedBatch, err error) bool {
			batch := Batch[K, V]{Revision: raw.revision, Events: make([]Event[K, V], len(raw.events))}
			for i := range raw.events {
				row, previous := t.core.decodeEvent(db, &raw.events[i])
				e := &batch.Events[i]
				e.Row, e.Err = typedRow[K, V](t.core, row)
				e.Deleted = raw.events[i].row.deleted
				e.Previous, _ = previous.(*V)
			}
			return yield(batch, err)
		})
	}
}

// watchedBatch is a Batch that has not been decoded.
type watchedBatch struct {
	revision model.Revision
	events   []watchedEvent
}

func (t *core) watch(ctx context.Context, db model.DB, opts WatchOptions) iter.Seq2[watchedBatch, error] {
	changes := db.Watch(ctx, model.WatchOptions{
		Prefix: []byte(t.rows), Initial: opts.Initial, Revision: opts.Revision, Previous: opts.Previous,
		FailIfBehind: opts.FailIfBehind,
	})
	return func(yield func(watchedBatch, error) bool) {
		initial := opts.Initial
		for raw, err := range changes {
			if err == nil {
				raw.Events, err = t.checkEvents(ctx, db, raw.Events, initial)
			}
			batch := watchedBatch{revision: raw.Revision}
			if err == nil {
				batch.events, err = t.history(ctx, db).watched(raw, initial)
			}
			initial = false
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
	getAll := func(keys [][]byte) ([]model.Item, error) { return getLatestKeys(ctx, db, keys) }
	return t.deadlinesOf(rows, getAll)
}

// decodeEvent returns the row after a change, and its previous value or nil.
func (t *core) decodeEvent(db model.DB, e *watchedEvent) (row decoded, previous any) {
	state := t.stores.of(db)
	if e.row.deleted {
		row.revision = e.row.ModRevision
		row.key, row.err = t.decodeKey(e.row.Key)
	} else {
		row = t.checkRenamed(state, e.row.Item, t.decodeLate(e.row))
	}
	if e.previous != nil {
		previous = t.checkRenamed(state, *e.previous, t.decode(*e.previous)).value // An error leaves it nil.
	}
	return row, t.localize(previous)
}

// Mirror returns an in-memory copy of the table's rows. The copy is kept up to date until ctx ends,
// the mirror is closed, or a permanent error occurs. Mirror does not block: the first read of the
// copy waits until the rows are loaded. Each reader gets a row of its own, which it may modify.
func (t *Table[K, V]) Mirror(ctx context.Context, db model.DB) *mirror.Mirror[K, V] {
	rows := &mirroredRows{table: t.core, db: db}
	return mirror.NewTyped(ctx, db, mirror.Options{Prefix: []byte(t.core.rows)}, mirror.Codec[K, V]{
		EncodeKey: func(key K) ([]byte, error) { return storeKeyOf(t.core, key) },
		Decode: func(item model.Item) (K, V, error) {
			row, err := typedRow[K, V](t.core, rows.decode(item))
			return row.Key, row.Value, err
		},
		Deadlines:  rows.deadlines,
		Concurrent: true,
	})
}

// mirroredRows serves a mirror, whose goroutine calls deadlines for some rows, and then decode for each. Its readers
// call decode too.
type mirroredRows struct {
	table *core
	db    model.DB
	// failed has a lateRow by its rowVersion for each row of the last call of deadlines whose migration has failed.
	failed sync.Map
}

// deadlines also migrates the rows, in place, so that each is migrated only once. One that a migration deletes gets a
// deadline in the past.
func (m *mirroredRows) deadlines(ctx context.Context, rows []model.Item) ([]time.Time, error) {
	deadlines, err := m.table.watchedDeadlines(ctx, m.db, rows)
	if err != nil {
		return nil, err
	}
	migrated, err := m.table.history(ctx, m.db).mirrored(rows)
	m.failed.Clear()
	for i, row := range migrated {
		rows[i].Value = row.Value
		if row.deleted {
			deadlines[i] = time.Unix(1, 0)
		} else if row.err != nil {
			m.failed.Store(rowVersion{string(row.Key), row.ModRevision}, row)
		}
	}
	return deadlines, err
}

func (m *mirroredRows) decode(item model.Item) decoded {
	if row, found := m.failed.Load(rowVersion{string(item.Key), item.ModRevision}); found {
		return m.table.decodeLate(row.(lateRow))
	}
	return m.table.checkRenamed(m.table.stores.of(m.db), item, m.table.decode(item))
}
