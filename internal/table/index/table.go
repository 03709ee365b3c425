package index

import (
	"context"

	"github.com/ledgerkv/ledgerkv/internal/table/compare"
	"github.com/ledgerkv/ledgerkv/internal/table/owed"
	"github.com/ledgerkv/ledgerkv/internal/table/rows"
	"github.com/ledgerkv/ledgerkv/internal/table/schema"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Table builds and drops the indexes of one table, in any store. It is safe for concurrent use.
type Table struct {
	schema  *schema.Table
	owed    *owed.Table
	compare *compare.Table
	rows    *rows.Table

	preparer Preparer
}

// Init connects a zero Table to the other parts of its table. It calls none of them.
func (t *Table) Init(s *schema.Table, o *owed.Table, c *compare.Table, r *rows.Table, preparer Preparer) {
	t.schema = s
	t.owed = o
	t.compare = c
	t.rows = r
	t.preparer = preparer
}

// Preparer runs the work of a table's first use of a store, in the background.
type Preparer interface {
	// PrepareOnce begins the work, unless it was begun before.
	PrepareOnce(ctx context.Context, db model.DB)
}
