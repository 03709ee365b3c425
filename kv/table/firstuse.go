package table

import (
	"context"
	"fmt"

	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// A table prepares itself when a call finds unfinished work in a store. The work runs in the background, so that it
// advances however short the callers' deadlines are. After a failure, the next call that depends on it tries again.

// awaitMigrations runs the pending migrations, or joins the run in progress, and waits until ctx is done. That run may
// have begun before the caller's read, so the caller has to restart its source and check again.
func (t *core) awaitMigrations(ctx context.Context, db model.DB) error {
	return t.preparationError(t.stores.of(db).stalls.wait(ctx, t.startMigrations(ctx, db)))
}

// startMigrations begins the run of awaitMigrations, or returns the one in progress.
func (t *core) startMigrations(ctx context.Context, db model.DB) *taskRun {
	return t.stores.of(db).migrating.start(ctx, db, func(ctx context.Context) error {
		p := preparation{db: db, firstUse: true}
		return whenServing(ctx, func() error {
			if err := p.admit(ctx, t); err == errNoTable {
				return nil
			} else if err != nil {
				return err
			}
			return p.migrate(ctx, t)
		})
	})
}

// preparationError names the table in the error of a wait, which may be nil.
func (t *core) preparationError(err error) error {
	if err != nil {
		return fmt.Errorf("preparing table %s: %w", t.name, err)
	}
	return nil
}

// startPreparing begins all of Prepare's work, or returns the run in progress. It leaves dropped indexes as they are.
func (t *core) startPreparing(ctx context.Context, db model.DB) *taskRun {
	state := t.stores.of(db)
	state.attempted.Store(true)
	return state.preparing.start(ctx, db, func(ctx context.Context) error {
		if len(t.declaredMigrations()) > 0 { // Two runs of a migration would conflict on every batch.
			if err := t.awaitMigrations(ctx, db); err != nil {
				return err
			}
		}
		p := preparation{db: db, firstUse: true}
		return p.run(ctx, []*core{t})
	})
}

// prepareSoon begins the work on indexes that a catalog shows, for a call that doesn't depend on it. It does so only
// once, and not after Prepare or Build, so that work which fails doesn't burden every call.
func (t *core) prepareSoon(ctx context.Context, db model.DB, c catalog) {
	if t.hasIndexWork(c) && !t.stores.of(db).attempted.Load() {
		t.startPreparing(ctx, db)
	}
}

// prepareAfter is prepareSoon for a write. It waits for the commit, with which the work would conflict.
//
// The work also records the writer's build and version, with which the next one is compared. A put that adds no field
// doesn't do that itself, because it must be able to replace a row in a full store.
func (t *core) prepareAfter(tx *txn.Tx, c catalog) {
	state := t.stateAt(inTx{tx})
	if state.attempted.Load() {
		return
	}
	if c.IsLast(t.version().Version) && t.hasRecordedBuild(c) && !t.hasIndexWork(c) {
		return
	}
	ctx, db := inTx{tx}.store()
	tx.OnCommit(func(model.Revision) {
		if !state.attempted.Load() {
			t.startPreparing(ctx, db)
		}
	})
}

// hasIndexWork reports whether a table that exists lacks a declared index, or still has a retired one.
func (t *core) hasIndexWork(c catalog) bool {
	if c.Format == 0 {
		return false
	}
	for _, x := range t.declaredIndexes() {
		switch r := c.Indexes[x.name]; {
		case r.Built(), r.Rebuild, isUnwanted(r):
		case r.Abandoned(): // It would take the space of other writes again, so it waits for a query.
		default:
			return true
		}
	}
	return t.retiresAny() && t.mayDrop(c, false)
}

// awaitIndex waits until a first use has built an index, and restarts the source.
func (t *core) awaitIndex(from source, x *index, r indexRecord) error {
	ctx, db := from.store()
	if isUnwanted(r) {
		return t.indexError(x.name, ErrNotBuilt, "it was dropped; call Prepare to build it again")
	}
	if from.level() == model.Local && mayBeStale(from) { // This level never waits for a majority.
		t.startPreparing(ctx, db)
		return t.unfinishedError(from, x, r)
	}
	built, err := t.isBuilt(ctx, db, x) // The source may be outdated.
	if err == nil && !built {
		// The failure may concern another index, so only the store can tell.
		failure := t.preparationError(t.startPreparing(ctx, db).wait(ctx))
		built, err = t.isBuilt(ctx, db, x)
		if !built && failure != nil {
			return t.indexError(x.name, ErrNotBuilt, "%w", failure)
		}
	}
	switch {
	case err != nil:
		return from.fail(err)
	case !built:
		return t.indexError(x.name, ErrNotBuilt, "the store has no build of it; call Prepare")
	}
	return from.restart()
}

func (t *core) isBuilt(ctx context.Context, db model.DB, x *index) (bool, error) {
	c, err := t.readAnyCatalog(&snapshot{ctx: ctx, db: db})
	return c.Indexes[x.name].Built(), err
}
