package table

import (
	"context"
	"errors"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// A watch or a mirror gets versions of rows, which may have been replaced since. It migrates in memory those that owed
// a migration when they were written, so it needs neither the right to write nor a finished pass.

// rowHistory finds the late ones among some versions of rows.
type rowHistory struct {
	table *core
	ctx   context.Context
	db    model.DB
	// expected has the migrations that the rows may need.
	expected []migration
	// states has the states that have been read, by revision.
	states map[model.Revision]migrationState
}

func (t *core) history(ctx context.Context, db model.DB) *rowHistory {
	expected := t.expectedAt(&snapshot{ctx: ctx, db: db})
	return &rowHistory{table: t, ctx: ctx, db: db, expected: expected, states: map[model.Revision]migrationState{}}
}

// isQuiet reports whether no row has owed a declared migration from the revision first on. The catalog changes with the
// first mark and after the last. The replica that answers must have reached the revision last.
func (h *rowHistory) isQuiet(first, last model.Revision) (bool, error) {
	t := h.table
	var keys [][]byte
	for _, m := range h.expected {
		keys = append(keys, t.migrationKey(m))
	}
	if len(keys) == 0 {
		return true, nil
	}
	latest, err := h.db.Txn(h.ctx, getsOf(append(keys, t.catalogKey)).At(model.AtLeastRevision(last)))
	if err != nil {
		return false, t.explainDenial(err)
	}
	for i, r := range latest.Results {
		if !r.Found || r.Item.ModRevision > first {
			return false, nil
		}
		if i == len(keys) {
			c, err := tablecatalog.Parse(r.Item.Value)
			return err == nil && !isMarked(c), nil
		}
		if at, err := parseProgress(r.Item); err != nil || !at.Done {
			return false, nil
		}
	}
	return false, nil
}

// at returns a row as a reader at a revision would get it.
func (h *rowHistory) at(revision model.Revision, row model.Item) (lateRow, error) {
	t := h.table
	from := &snapshot{ctx: h.ctx, db: h.db, pinned: true, revision: revision}
	s, known := h.states[revision]
	var err error
	if !known {
		if s, err = t.readMigrations(from); err != nil {
			return lateRow{}, err
		}
		h.states[revision] = s
		if len(s.unfinished(t.declaredMigrations())) > 0 {
			t.migrateSoon(h.ctx, h.db)
		}
	}
	var mark rowMark
	if s.marked {
		if mark, err = t.readMark(from, row); err != nil {
			return lateRow{}, err
		}
	}
	if owed := s.owed(s.expected, t.rowKey(row.Key), mark); len(owed) > 0 {
		return t.migrateInMemory(owed, row), nil
	}
	return lateRow{Item: row}, nil
}

// mirrored returns rows as a mirror is to hold them, or nil if it can hold them as they are. The revision at which an
// old row was written may be compacted, so it judges each row that is still current by the latest state.
func (h *rowHistory) mirrored(rows []model.Item) ([]lateRow, error) {
	if len(h.expected) == 0 {
		return nil, nil
	}
	first, last := rows[0].ModRevision, rows[0].ModRevision
	var keys [][]byte
	for _, row := range rows {
		first = min(first, row.ModRevision)
		last = max(last, row.ModRevision)
		keys = append(keys, row.Key)
	}
	if quiet, err := h.isQuiet(first, last); quiet || err != nil {
		return nil, err
	}
	latest := &snapshot{ctx: h.ctx, db: h.db, asked: model.AtLeastRevision(last)}
	now, err := latest.at()
	if err != nil {
		return nil, err
	}
	result := make([]lateRow, 0, len(rows))
	for len(result) < len(rows) {
		rest := keys[len(result):]
		current, err := getLeading(latest, rest[:min(len(rest), defaultBatchRows)])
		if err != nil {
			return nil, err
		}
		for _, item := range current {
			row := rows[len(result)]
			revision := row.ModRevision
			if item.ModRevision == revision {
				revision = now
			}
			late, err := h.at(revision, row)
			if revision != now && errors.Is(err, ErrEncodingMismatch) {
				// The row may be older than a retired migration. Its successor follows, so the mirror must not stop.
				late = lateRow{Item: row, err: err}
			} else if err != nil {
				return nil, err
			}
			result = append(result, late)
		}
	}
	return result, nil
}

// watchedEvent is a change as a watch delivers it.
type watchedEvent struct {
	row lateRow
	// previous is nil if the watch has no earlier value.
	previous *model.Item
}

// watched returns the events of a batch with their rows migrated. An initial batch has the rows at its revision.
func (h *rowHistory) watched(batch model.WatchBatch, initial bool) ([]watchedEvent, error) {
	if len(batch.Events) == 0 {
		return nil, nil
	}
	first := batch.Events[0].Item.ModRevision - 1 // The revision of the previous values.
	if initial {
		first = batch.Revision
	}
	quiet, err := h.isQuiet(first, batch.Revision)
	if err != nil {
		return nil, err
	}
	events := make([]watchedEvent, len(batch.Events))
	for i, raw := range batch.Events {
		e := &events[i]
		e.row = lateRow{Item: raw.Item, deleted: raw.Deleted}
		revision := raw.Item.ModRevision
		if initial {
			revision = batch.Revision
		}
		if !quiet && !raw.Deleted {
			if e.row, err = h.at(revision, raw.Item); err != nil {
				return nil, err
			}
		}
		if raw.Previous == nil {
			continue
		}
		previous := lateRow{Item: *raw.Previous}
		previous.Key = raw.Item.Key
		if !quiet {
			if previous, err = h.at(revision-1, previous.Item); err != nil {
				return nil, err
			}
		}
		if !previous.deleted && previous.err == nil {
			e.previous = &previous.Item
		}
	}
	if initial {
		events = slices.DeleteFunc(events, func(e watchedEvent) bool { return e.row.deleted })
	}
	return events, nil
}
