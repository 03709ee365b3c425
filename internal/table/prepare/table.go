package prepare

import (
	"context"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/table/background"
	"github.com/ledgerkv/ledgerkv/internal/table/index"
	"github.com/ledgerkv/ledgerkv/internal/table/migrate"
	"github.com/ledgerkv/ledgerkv/internal/table/owed"
	"github.com/ledgerkv/ledgerkv/internal/table/schema"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Table prepares one table, in any store. It is safe for concurrent use.
type Table struct {
	schema  *schema.Table
	owed    *owed.Table
	index   *index.Table
	migrate *migrate.Table

	stores schema.PerStore[storeState]
}

// Init connects a zero Table to the other parts of its table. It calls none of them.
func (t *Table) Init(s *schema.Table, o *owed.Table, x *index.Table, m *migrate.Table) {
	t.schema = s
	t.owed = o
	t.index = x
	t.migrate = m
	t.stores.Init(s)
}

// storeState is what a table remembers about its first use of one store.
type storeState struct {
	// triedMigrations is set once this process has begun to run the migrations.
	triedMigrations atomic.Bool
}

// tableWork is the work of a first use.
type tableWork struct {
	// migrating is the part of preparing that runs the migrations.
	preparing, migrating background.Task
}

func (t *Table) workAt(ctx context.Context, db model.DB) *tableWork {
	create := func() *tableWork { return new(tableWork) }
	return schema.Share(ctx, db, t.schema, create, t.schema.BuildID())
}
