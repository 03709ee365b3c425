package bulk

import (
	"github.com/ledgerkv/ledgerkv/internal/table/rows"
	"github.com/ledgerkv/ledgerkv/internal/table/schema"
)

// Table loads and drops one table, in any store. It is safe for concurrent use.
type Table struct {
	schema *schema.Table
	rows   *rows.Table
}

// Init connects a zero Table to the other parts of its table. It calls none of them.
func (t *Table) Init(s *schema.Table, r *rows.Table) {
	t.schema = s
	t.rows = r
}
