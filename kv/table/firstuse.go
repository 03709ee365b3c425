package table

import (
	"context"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/table/background"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// A table prepares itself when a call finds unfinished work in a store. The work runs in the background, so that it
// advances however short the callers' deadlines are. After a failure, the next call that depends on it tries again.

// awaitMigrations runs the pending migrations, or joins the run in progress, and waits until ctx is done. That run may
// have begun before the caller's read, so the caller has to restart its source and check again.
func (t *core) awaitMigrations(ctx context.Context, db model.DB) error {
	state := t.stores.of(db)
	for {
		run := t.workAt(ctx, db).migrating.Start(ctx, db, &state.owner, t.migrationWork(db))
		err := run.WaitUnlessStalled(ctx)
		if !run.IsForeignFailure(&state.owner) {
			return t.preparationError(err)
		}
	}
}

// startMigrations begins the run of awaitMigrations, unless the process has done so before.
func (t *core) startMigrations(ctx context.Context, db model.DB) {
	if task := &t.workAt(ctx, db).migrating; !task.Tried() {
		task.Start(ctx, db, &t.stores.of(db).owner, t.migrationWork(db))
	}
}

func (t *core) migrationWork(db model.DB) func(context.Context) error {
	return func(ctx context.Context) error {
		p := preparation{db: db, firstUse: true}
		return whenServing(ctx, func() error {
			if err := p.admit(ctx, t); err == errNoTable {
				return nil
			} else if err != nil {
				return err
			}
			return p.migrate(ctx, t)
		})
	}
}

// preparationError names the table in the error of a wait, which may be nil.
func (t *core) preparationError(err error) error {
	if err != nil {
		return fmt.Errorf("preparing table %s: %w", t.name, err)
	}
	return nil
}

// startPreparing begins all of Prepare's work, or returns the run in progress. It leaves dropped indexes as they are.
func (t *core) startPreparing(ctx context.Context, db model.DB, state *storeState) *background.Run {
	state.attempted.Store(true)
	return t.workAt(ctx, db).preparing.Start(ctx, db, &state.owner, func(ctx context.Context) error {
		if len(t.declaredMigrations()) > 0 { // Two runs of a migration would conflict on every batch.
			if err := t.awaitMigrations(ctx, db); err != nil {
				return err
			}
		}
		p := preparation{db: db, firstUse: true}
		return p.run(ctx, []*core{t})
	})
}

// awaitPreparing waits for a run of startPreparing.
func (t *core) awaitPreparing(ctx context.Context, db model.DB) error {
	state := t.stores.of(db)
	for {
		run := t.startPreparing(ctx, db, state)
		err := run.Wait(ctx)
		if !run.IsForeignFailure(&state.owner) {
			return t.preparationError(err)
		}
	}
}

// prepareOnce is startPreparing for a call that doesn't depend on the work. It begins that only once, and not after
// Prepare or Build, so that work which fails doesn't burden every call.
func (t *core) prepareOnce(ctx context.Context, db model.DB) {
	state := t.stores.of(db)
	if !state.attempted.Swap(true) && !t.workAt(ctx, db).preparing.Tried() {
		t.startPreparing(ctx, db, state)
	}
}

// prepareSoon is prepareOnce if a catalog shows work on indexes.
func (t *core) prepareSoon(ctx context.Context, db model.DB, c catalog) {
	if t.hasIndexWork(c) {
		t.prepareOnce(ctx, db)
	}
}

// prepareAfter is prepareSoon for a write. It waits for the commit, with which the work would conflict.
//
// The work also records the writer's build and version, with which the next one is compared. A put that adds no field
// doesn't do that itself, because it must be able to replace a row in a full store.
func (t *core) prepareAfter(tx *txn.Tx, c catalog) {
	if t.stateAt(inTx{tx}).attempted.Load() {
		return
	}
	if c.IsLast(t.version().Version) && t.hasRecordedBuild(c) && !t.hasIndexWork(c) {
		return
	}
	ctx, db := inTx{tx}.store()
	tx.OnCommit(func(model.Revision) { t.prepareOnce(ctx, db) })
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
		t.startPreparing(ctx, db, t.stores.of(db))
		return t.unfinishedError(from, x, r)
	}
	built, err := t.isBuilt(ctx, db, x) // The source may be outdated.
	if err == nil && !built {
		// The failure may concern another index, so only the store can tell.
		failure := t.awaitPreparing(ctx, db)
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
