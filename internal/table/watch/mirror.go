package watch

import (
	"context"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/table/owed"
	"github.com/ledgerkv/ledgerkv/internal/table/schema"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Mirror serves a mirror, whose goroutine calls Deadlines for some rows, and then Decode for each. Its readers
// call Decode too.
type Mirror struct {
	table *Table
	db    model.DB
	// failed has each owed.MigratedRow of the last call of Deadlines whose migration has failed, by its failedRow.
	failed sync.Map
}

// failedRow identifies one value of a row.
type failedRow struct {
	key      string
	revision model.Revision
}

// NewMirror returns what a mirror of the rows in a store needs.
func (t *Table) NewMirror(db model.DB) *Mirror { return &Mirror{table: t, db: db} }

// Deadlines also migrates the rows, in place, so that each is migrated only once. One that a migration deletes gets a
// deadline in the past.
func (m *Mirror) Deadlines(ctx context.Context, rows []model.Item) ([]time.Time, error) {
	deadlines, err := m.table.watchedDeadlines(ctx, m.db, rows)
	if err != nil {
		return nil, err
	}
	migrated, err := m.table.history(ctx, m.db).mirrored(rows)
	m.failed.Clear()
	for i, row := range migrated {
		rows[i].Value = row.Value
		if row.Deleted {
			deadlines[i] = time.Unix(1, 0)
		} else if row.Err != nil {
			m.failed.Store(failedRow{string(row.Key), row.ModRevision}, row)
		}
	}
	return deadlines, err
}

// Decode decodes a row that Deadlines has seen.
func (m *Mirror) Decode(item model.Item) schema.Decoded {
	if row, found := m.failed.Load(failedRow{string(item.Key), item.ModRevision}); found {
		return m.table.owed.DecodeMigrated(row.(owed.MigratedRow))
	}
	return m.table.schema.CheckRenamed(m.table.schema.StateOf(m.db), item, m.table.schema.Decode(item))
}
