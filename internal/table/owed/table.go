package owed

import (
	"sync"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/table/schema"
)

// Table knows what the rows of one table owe, in each store. It is safe for concurrent use.
type Table struct {
	schema *schema.Table

	stores schema.PerStore[storeState]
	// migrating counts the calls of migrations that are in progress.
	migrating atomic.Int32
	// before has the names of DeclareBefore.
	before sync.Map
	// assumes is set once the first look at any store has assumed a migration.
	assumes atomic.Bool
}

// Init connects a zero Table to the other parts of its table. It calls none of them.
func (t *Table) Init(s *schema.Table) {
	t.schema = s
	t.stores.Init(s)
}

// storeState is what a table remembers about the migrations in one store.
type storeState struct {
	// firstLook is set once the program has used the table.
	firstLook atomic.Pointer[firstLook]
	// writerState is set once the declared migrations have finished.
	writerState atomic.Pointer[writerState]
	// settled is set once a reader has found the declared migrations finished.
	settled atomic.Pointer[settled]
}
