package table

import (
	"context"
	"iter"

	"github.com/ledgerkv/ledgerkv/internal/table/watch"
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
	changes := t.core.watch.Changes(ctx, db, model.WatchOptions{
		Initial: opts.Initial, Revision: opts.Revision, Previous: opts.Previous, FailIfBehind: opts.FailIfBehind,
	})
	return func(yield func(Batch[K, V], error) bool) {
		changes(func(raw watch.Batch, err error) bool {
			batch := Batch[K, V]{Revision: raw.Revision, Events: make([]Event[K, V], len(raw.Events))}
			for i := range raw.Events {
				row, previous := t.core.watch.DecodeEvent(db, &raw.Events[i])
				e := &batch.Events[i]
				e.Row, e.Err = typedRow[K, V](&t.core.schema, &row)
				e.Deleted = raw.Events[i].Deleted()
				e.Previous, _ = previous.(*V)
			}
			return yield(batch, err)
		})
	}
}

// Mirror returns an in-memory copy of the table's rows. The copy is kept up to date until ctx ends,
// the mirror is closed, or a permanent error occurs. Mirror does not block: the first read of the
// copy waits until the rows are loaded. Each reader gets a row of its own, which it may modify.
func (t *Table[K, V]) Mirror(ctx context.Context, db model.DB) *mirror.Mirror[K, V] {
	rows := t.core.watch.NewMirror(db)
	return mirror.NewTyped(ctx, db, mirror.Options{Prefix: []byte(t.core.schema.Rows)}, mirror.Codec[K, V]{
		EncodeKey: func(key K) ([]byte, error) { return storeKeyOf(t.core, key) },
		Decode: func(item model.Item) (K, V, error) {
			row, err := typedRow[K, V](&t.core.schema, new(rows.Decode(item)))
			return row.Key, row.Value, err
		},
		Deadlines:  rows.Deadlines,
		Concurrent: true,
	})
}
