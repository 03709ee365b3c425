package migrate

import (
	"context"

	"github.com/ledgerkv/ledgerkv/internal/table/owed"
	"github.com/ledgerkv/ledgerkv/internal/table/rows"
	"github.com/ledgerkv/ledgerkv/internal/table/schema"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Table migrates the rows of one table, in any store. It is safe for concurrent use.
type Table struct {
	schema *schema.Table
	owed   *owed.Table
	rows   *rows.Table

	preparer Preparer
}

// Init connects a zero Table to the other parts of its table. It calls none of them.
func (t *Table) Init(s *schema.Table, o *owed.Table, r *rows.Table, preparer Preparer) {
	t.schema = s
	t.owed = o
	t.rows = r
	t.preparer = preparer
}

// Preparer runs a table's migrations in the background, for the readers that find them unfinished.
type Preparer interface {
	// MigrateSoon begins the migrations, unless they were begun before.
	MigrateSoon(ctx context.Context, db model.DB)
	// AwaitMigrations runs the unfinished migrations, or joins their run, and waits for that.
	AwaitMigrations(ctx context.Context, db model.DB) error
}
