package compare

import (
	"github.com/ledgerkv/ledgerkv/internal/table/owed"
	"github.com/ledgerkv/ledgerkv/internal/table/schema"
	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
)

// Table compares the indexes of one table with its rows, in each store. It is safe for concurrent use.
type Table struct {
	schema *schema.Table
	owed   *owed.Table

	entries EntryChecker

	stores schema.PerStore[storeState]
}

// Init connects a zero Table to the other parts of its table. It calls none of them.
func (t *Table) Init(s *schema.Table, o *owed.Table, entries EntryChecker) {
	t.schema = s
	t.owed = o
	t.entries = entries
	t.stores.Init(s)
}

// EntryChecker reads an index as a query does, for a user who may not read the values that it lists for each row.
type EntryChecker interface {
	// CheckEnds fails if one of the first or the last count entries of an index disagrees with its row.
	CheckEnds(from source.Source, x *schema.Index, keys tablecatalog.Layout, count int) error
}
