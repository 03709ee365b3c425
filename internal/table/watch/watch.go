package watch

import (
	"context"
	"iter"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/table/owed"
	"github.com/ledgerkv/ledgerkv/internal/table/rows"
	"github.com/ledgerkv/ledgerkv/internal/table/schema"
	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Batch is a table.Batch that has not been decoded.
type Batch struct {
	Revision model.Revision
	Events   []Event
}

// Event is a change as a watch delivers it.
type Event struct {
	row owed.MigratedRow
	// previous is nil if the watch has no earlier value.
	previous *model.Item
}

// Deleted reports whether the change, or a migration, has deleted the row.
func (e *Event) Deleted() bool { return e.row.Deleted }

// Changes yields the changes of the rows, whatever the prefix in opts is. An error is the last element.
func (t *Table) Changes(ctx context.Context, db model.DB, opts model.WatchOptions) iter.Seq2[Batch, error] {
	opts.Prefix = []byte(t.schema.Rows)
	changes := db.Watch(ctx, opts)
	return func(yield func(Batch, error) bool) {
		initial := opts.Initial
		for raw, err := range changes {
			if err == nil {
				raw.Events, err = t.checkEvents(ctx, db, raw.Events, initial)
			}
			batch := Batch{Revision: raw.Revision}
			if err == nil {
				batch.Events, err = t.history(ctx, db).watched(raw, initial)
			}
			initial = false
			if !yield(batch, err) || err != nil {
				return
			}
		}
	}
}

// checkEvents checks the encoding of a batch. From an initial batch, it removes the expired rows.
func (t *Table) checkEvents(
	ctx context.Context, db model.DB, events []model.Event, initial bool,
) (kept []model.Event, err error) {
	if len(events) == 0 {
		return nil, nil
	}
	if !initial {
		if err := t.rows.CheckEncoding(ctx, db, events[len(events)-1].Item.ModRevision); err != nil {
			return nil, err
		}
		return events, nil
	}
	items := make([]model.Item, len(events))
	for i, e := range events {
		items[i] = e.Item
	}
	deadlines, err := t.watchedDeadlines(ctx, db, items)
	now := time.Now()
	for i, deadline := range deadlines {
		if !rows.HasPassed(deadline, now) {
			kept = append(kept, events[i])
		}
	}
	return kept, err
}

// watchedDeadlines checks the encoding of rows, and returns their latest deadlines. If a deadline has
// changed, so has its row, which the watch then delivers again.
func (t *Table) watchedDeadlines(ctx context.Context, db model.DB, rows []model.Item) ([]time.Time, error) {
	var newest model.Revision
	for _, row := range rows {
		newest = max(newest, row.ModRevision)
	}
	if err := t.rows.CheckEncoding(ctx, db, newest); err != nil {
		return nil, err
	}
	getAll := func(keys [][]byte) ([]model.Item, error) { return source.GetLatest(ctx, db, keys) }
	return t.rows.DeadlinesOf(rows, getAll)
}

// DecodeEvent returns the row after a change, and its previous value or nil.
func (t *Table) DecodeEvent(db model.DB, e *Event) (row schema.Decoded, previous any) {
	state := t.schema.StateOf(db)
	if e.row.Deleted {
		row.Revision = e.row.ModRevision
		row.Key, row.Err = t.schema.DecodeKey(e.row.Key)
	} else {
		row = t.schema.CheckRenamed(state, e.row.Item, t.owed.DecodeMigrated(e.row))
	}
	if e.previous != nil {
		// An error leaves it nil.
		previous = t.schema.CheckRenamed(state, *e.previous, t.schema.Decode(*e.previous)).Value
	}
	return row, t.schema.Localize(previous)
}
