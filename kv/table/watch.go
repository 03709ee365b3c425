package table

import (
	"context"
	"iter"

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
	// Deleted reports that the row was deleted or has expired.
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
		Prefix: []byte(t.space.rows), Initial: opts.Initial, Revision: opts.Revision, Previous: opts.Previous,
	})
	return func(yield func(Batch[K, V], error) bool) {
		for raw, err := range changes {
			batch := Batch[K, V]{Revision: raw.Revision, Events: make([]Event[K, V], len(raw.Events))}
			for i, e := range raw.Events {
				batch.Events[i] = t.decodeEvent(e)
			}
			if !yield(batch, err) {
				return
			}
		}
	}
}

func (t *Table[K, V]) decodeEvent(raw model.Event) (e Event[K, V]) {
	if raw.Deleted {
		e.Deleted, e.Revision = true, raw.Item.ModRevision
		e.Key, e.Err = t.decodeKey(raw.Item.Key)
	} else {
		e.Row, e.Err = t.decodeRow(raw.Item)
	}
	if raw.Previous != nil {
		if previous, err := t.decodeValue(raw.Previous.Value); err == nil {
			e.Previous = &previous
		}
	}
	return e
}

// Mirror returns an in-memory copy of the table's rows. The copy is kept up to date until ctx ends,
// the mirror is closed, or a permanent error occurs. Mirror does not block: the first read of the
// copy waits until the rows are loaded.
func (t *Table[K, V]) Mirror(ctx context.Context, db model.DB) *mirror.Mirror[K, V] {
	return mirror.NewTyped(ctx, db, mirror.Options{Prefix: []byte(t.space.rows)}, mirror.Codec[K, V]{
		EncodeKey: t.storeKey,
		Decode: func(item model.Item) (K, V, error) {
			row, err := t.decodeRow(item)
			return row.Key, row.Value, err
		},
	})
}
