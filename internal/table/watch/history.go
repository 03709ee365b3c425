package watch

import (
	"context"
	"errors"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/table/owed"
	"github.com/ledgerkv/ledgerkv/internal/table/schema"
	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// A watch or a mirror gets versions of rows, which may have been replaced since. It migrates in memory those that owed
// a migration when they were written, so it needs neither the right to write nor a finished pass.

// rowHistory finds the unmigrated ones among some versions of rows.
type rowHistory struct {
	table *Table
	ctx   context.Context
	db    model.DB
	// expected has the migrations that the rows may need.
	expected []schema.Migration
	// states has the states that have been read, by revision.
	states map[model.Revision]owed.State
}

func (t *Table) history(ctx context.Context, db model.DB) *rowHistory {
	expected := t.owed.ExpectedAt(source.Latest(ctx, db))
	return &rowHistory{table: t, ctx: ctx, db: db, expected: expected, states: map[model.Revision]owed.State{}}
}

// isQuiet reports whether no row has owed a declared migration from the revision first on. The catalog changes with the
// first mark and after the last. The replica that answers must have reached the revision last.
func (h *rowHistory) isQuiet(first, last model.Revision) (bool, error) {
	t := h.table
	var keys [][]byte
	for _, m := range h.expected {
		keys = append(keys, t.schema.MigrationKey(m))
	}
	if len(keys) == 0 {
		return true, nil
	}
	latest, err := h.db.Txn(h.ctx, source.GetsOf(append(keys, t.schema.CatalogKey)).At(model.AtLeastRevision(last)))
	if err != nil {
		return false, t.owed.ExplainDenial(err)
	}
	for i, r := range latest.Results {
		if !r.Found || r.Item.ModRevision > first {
			return false, nil
		}
		if i == len(keys) {
			c, err := tablecatalog.Parse(r.Item.Value)
			return err == nil && !c.Marked(), nil
		}
		if at, err := t.schema.ParseProgress(r.Item); err != nil || !at.Done {
			return false, nil
		}
	}
	return false, nil
}

// at returns a row as a reader at a revision would get it.
func (h *rowHistory) at(revision model.Revision, row model.Item) (owed.MigratedRow, error) {
	t := h.table
	from := source.AtRevision(h.ctx, h.db, revision)
	s, known := h.states[revision]
	var err error
	if !known {
		if s, err = t.owed.ReadState(from); err != nil {
			return owed.MigratedRow{}, err
		}
		h.states[revision] = s
		if len(s.Unfinished(t.schema.Migrations())) > 0 {
			t.prepare.MigrateSoon(h.ctx, h.db)
		}
	}
	var mark owed.Mark
	if s.Marked {
		if mark, err = t.owed.ReadMark(from, row); err != nil {
			return owed.MigratedRow{}, err
		}
	}
	if steps := s.Owed(s.Expected, t.schema.RowKey(row.Key), mark); len(steps) > 0 {
		return t.owed.MigrateInMemory(steps, row), nil
	}
	return owed.MigratedRow{Item: row}, nil
}

// mirrored returns rows as a mirror is to hold them, or nil if it can hold them as they are. The revision at which an
// old row was written may be compacted, so it judges each row that is still current by the latest state.
func (h *rowHistory) mirrored(rows []model.Item) ([]owed.MigratedRow, error) {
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
	latest := source.AtLevel(h.ctx, h.db, model.AtLeastRevision(last))
	now, err := latest.At()
	if err != nil {
		return nil, err
	}
	result := make([]owed.MigratedRow, 0, len(rows))
	for len(result) < len(rows) {
		rest := keys[len(result):]
		current, err := source.GetLeading(latest, rest[:min(len(rest), source.DefaultBatchRows)])
		if err != nil {
			return nil, err
		}
		for _, item := range current {
			row := rows[len(result)]
			revision := row.ModRevision
			if item.ModRevision == revision {
				revision = now
			}
			migrated, err := h.at(revision, row)
			if revision != now && errors.Is(err, schema.ErrEncodingMismatch) {
				// The row may be older than a retired migration. Its successor follows, so the mirror must not stop.
				migrated = owed.MigratedRow{Item: row, Err: err}
			} else if err != nil {
				return nil, err
			}
			result = append(result, migrated)
		}
	}
	return result, nil
}

// watched returns the events of a batch with their rows migrated. An initial batch has the rows at its revision.
func (h *rowHistory) watched(batch model.WatchBatch, initial bool) ([]Event, error) {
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
	events := make([]Event, len(batch.Events))
	for i, raw := range batch.Events {
		e := &events[i]
		e.row = owed.MigratedRow{Item: raw.Item, Deleted: raw.Deleted}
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
		previous := owed.MigratedRow{Item: *raw.Previous}
		previous.Key = raw.Item.Key
		if !quiet {
			if previous, err = h.at(revision-1, previous.Item); err != nil {
				return nil, err
			}
		}
		if !previous.Deleted && previous.Err == nil {
			e.previous = &previous.Item
		}
	}
	if initial {
		events = slices.DeleteFunc(events, func(e Event) bool { return e.row.Deleted })
	}
	return events, nil
}
