package query

import (
	"github.com/ledgerkv/ledgerkv/internal/table/compare"
	"github.com/ledgerkv/ledgerkv/internal/table/index"
	"github.com/ledgerkv/ledgerkv/internal/table/migrate"
	"github.com/ledgerkv/ledgerkv/internal/table/owed"
	"github.com/ledgerkv/ledgerkv/internal/table/prepare"
	"github.com/ledgerkv/ledgerkv/internal/table/rows"
	"github.com/ledgerkv/ledgerkv/internal/table/schema"
)

// Table reads the rows of one table, in any store. It is safe for concurrent use.
type Table struct {
	schema  *schema.Table
	owed    *owed.Table
	compare *compare.Table
	rows    *rows.Table
	index   *index.Table
	migrate *migrate.Table
	prepare *prepare.Table

	plans schema.PerStore[storePlans]
}

// Init connects a zero Table to the other parts of its table. It calls none of them.
func (t *Table) Init(
	s *schema.Table, o *owed.Table, c *compare.Table, r *rows.Table, x *index.Table, m *migrate.Table, p *prepare.Table,
) {
	t.schema = s
	t.owed = o
	t.compare = c
	t.rows = r
	t.index = x
	t.migrate = m
	t.prepare = p
	t.plans.Init(s)
}
