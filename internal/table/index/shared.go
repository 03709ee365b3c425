package index

import (
	"context"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/table/schema"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// indexWork is what similar declarations of a table share about the builds of its indexes in one store.
type indexWork struct {
	// catchingUp has an element while a caller indexes unindexed rows.
	catchingUp chan struct{}
	// builds is how far writes have last seen the builds of indexes.
	builds atomic.Pointer[sighting]
}

func (t *Table) indexWorkAt(ctx context.Context, db model.DB) *indexWork {
	create := func() *indexWork { return &indexWork{catchingUp: make(chan struct{}, 1)} }
	return schema.Share(ctx, db, t.schema, create, t.schema.BuildID())
}
