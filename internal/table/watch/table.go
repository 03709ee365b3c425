package watch

import (
	"github.com/ledgerkv/ledgerkv/internal/table/owed"
	"github.com/ledgerkv/ledgerkv/internal/table/prepare"
	"github.com/ledgerkv/ledgerkv/internal/table/rows"
	"github.com/ledgerkv/ledgerkv/internal/table/schema"
)

// Table watches the rows of one table, in any store. It is safe for concurrent use.
type Table struct {
	schema  *schema.Table
	owed    *owed.Table
	rows    *rows.Table
	prepare *prepare.Table
}

// Init connects a zero Table to the other parts of its table. It calls none of them.
func (t *Table) Init(s *schema.Table, o *owed.Table, r *rows.Table, p *prepare.Table) {
	t.schema = s
	t.owed = o
	t.rows = r
	t.prepare = p
}
