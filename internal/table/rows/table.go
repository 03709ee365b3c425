package rows

import (
	"context"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/table/compare"
	"github.com/ledgerkv/ledgerkv/internal/table/leasepool"
	"github.com/ledgerkv/ledgerkv/internal/table/owed"
	"github.com/ledgerkv/ledgerkv/internal/table/schema"
	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Table reads and writes the rows of one table, in any store. It is safe for concurrent use.
type Table struct {
	schema  *schema.Table
	owed    *owed.Table
	compare *compare.Table

	indexer  Indexer
	migrator Migrator
	preparer Preparer

	stores schema.PerStore[storeState]
}

// Init connects a zero Table to the other parts of its table. It calls none of them.
func (t *Table) Init(
	s *schema.Table, o *owed.Table, c *compare.Table, indexer Indexer, migrator Migrator, preparer Preparer,
) {
	t.schema = s
	t.owed = o
	t.compare = c
	t.indexer = indexer
	t.migrator = migrator
	t.preparer = preparer
	t.stores.Init(s)
}

// Indexer brings a unique index up to date, so that a write has fewer rows to read.
type Indexer interface {
	// Refresh builds an index that a restore has invalidated, or adds its unindexed rows if they are many. It then
	// restarts the source.
	Refresh(from source.Source, x *schema.Index, r tablecatalog.Index) (restarted bool, _ error)
	// AwaitBuild waits while the build of an index advances, and restarts the source if it has advanced.
	AwaitBuild(from source.Source, x *schema.Index, r tablecatalog.Index) error
}

// Migrator provides the unmigrated rows, whose values in a unique index have no entries yet.
type Migrator interface {
	// SettleOrRead stores the marked rows in their migrated form and restarts the source, or else returns them.
	SettleOrRead(from source.Source, s owed.State, tracked bool) (_ owed.MigratedRows, restarted bool, _ error)
}

// Preparer runs the work of a table's first use of a store, in the background.
type Preparer interface {
	// PrepareOnce begins all the work, unless it was begun before.
	PrepareOnce(ctx context.Context, db model.DB)
	// MigrateSoon begins the migrations, unless they were begun before.
	MigrateSoon(ctx context.Context, db model.DB)
	// AwaitMigrations runs the unfinished migrations, or joins their run, and waits for that.
	AwaitMigrations(ctx context.Context, db model.DB) error
}

// storeState is what a table remembers about the rows in one store.
type storeState struct {
	// The encoding of rows that were written below the revision checkedBelow needs no further check.
	checkedBelow atomic.Uint64
	// checkedSchema takes the place of checkedBelow for stale reads.
	checkedSchema atomic.Pointer[checkedSchema]
	leases        leasepool.Pool
}
