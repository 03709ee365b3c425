package prepare

import (
	"context"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/table/background"
	"github.com/ledgerkv/ledgerkv/internal/table/schema"
	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// A table prepares itself when a call finds unfinished work in a store. The work runs in the background, so that it
// advances however short the callers' deadlines are. After a failure, the next call that depends on it tries again.

// AwaitMigrations runs the unfinished migrations, or joins the run in progress, and waits until ctx is done. That run
// may have begun before the caller's read, so the caller has to restart its source and check again.
func (t *Table) AwaitMigrations(ctx context.Context, db model.DB) error {
	state := t.schema.StateOf(db)
	for {
		run := t.workAt(ctx, db).migrating.Start(ctx, db, &state.Owner, t.migrationWork(db))
		err := run.WaitUnlessStalled(ctx)
		if !run.IsForeignFailure(&state.Owner) {
			return t.preparationError(err)
		}
	}
}

// startMigrations begins the run of AwaitMigrations, unless the process has done so before.
func (t *Table) startMigrations(ctx context.Context, db model.DB) {
	if task := &t.workAt(ctx, db).migrating; !task.Tried() {
		task.Start(ctx, db, &t.schema.StateOf(db).Owner, t.migrationWork(db))
	}
}

func (t *Table) migrationWork(db model.DB) func(context.Context) error {
	return func(ctx context.Context) error {
		p := newPreparation(db, Options{}, true)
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
func (t *Table) preparationError(err error) error {
	if err != nil {
		return fmt.Errorf("preparing table %s: %w", t.schema.Name, err)
	}
	return nil
}

// startPreparing begins all of Prepare's work, or returns the run in progress. It leaves dropped indexes as they are.
func (t *Table) startPreparing(ctx context.Context, db model.DB, state *schema.Store) *background.Run {
	state.Attempted.Store(true)
	return t.workAt(ctx, db).preparing.Start(ctx, db, &state.Owner, func(ctx context.Context) error {
		if len(t.schema.Migrations()) > 0 { // Two runs of a migration would conflict on every batch.
			if err := t.AwaitMigrations(ctx, db); err != nil {
				return err
			}
		}
		p := newPreparation(db, Options{}, true)
		return p.run(ctx, []*Table{t})
	})
}

// awaitPreparing waits for a run of startPreparing.
func (t *Table) awaitPreparing(ctx context.Context, db model.DB) error {
	state := t.schema.StateOf(db)
	for {
		run := t.startPreparing(ctx, db, state)
		err := run.Wait(ctx)
		if !run.IsForeignFailure(&state.Owner) {
			return t.preparationError(err)
		}
	}
}

// PrepareOnce is startPreparing for a call that doesn't depend on the work. It begins that only once, and not after
// Prepare or Build, so that work which fails doesn't burden every call.
func (t *Table) PrepareOnce(ctx context.Context, db model.DB) {
	state := t.schema.StateOf(db)
	if !state.Attempted.Swap(true) && !t.workAt(ctx, db).preparing.Tried() {
		t.startPreparing(ctx, db, state)
	}
}

// AwaitIndex waits until a first use has built an index, and restarts the source.
func (t *Table) AwaitIndex(from source.Source, x *schema.Index, r tablecatalog.Index) error {
	ctx, db := from.Store()
	if r.Unwanted() {
		return t.schema.IndexError(x.Name, schema.ErrNotBuilt, "it was dropped; call Prepare to build it again")
	}
	if from.Level() == model.Local && source.MayBeStale(from) { // This level never waits for a majority.
		t.startPreparing(ctx, db, t.schema.StateOf(db))
		return t.unfinishedError(from, x, r)
	}
	built, err := t.isBuilt(ctx, db, x) // The source may be outdated.
	if err == nil && !built {
		// The failure may concern another index, so only the store can tell.
		failure := t.awaitPreparing(ctx, db)
		built, err = t.isBuilt(ctx, db, x)
		if !built && failure != nil {
			return t.schema.IndexError(x.Name, schema.ErrNotBuilt, "%w", failure)
		}
	}
	switch {
	case err != nil:
		return from.Fail(err)
	case !built:
		return t.schema.IndexError(x.Name, schema.ErrNotBuilt, "the store has no build of it; call Prepare")
	}
	return from.Restart()
}

func (t *Table) isBuilt(ctx context.Context, db model.DB, x *schema.Index) (bool, error) {
	c, err := t.schema.ReadAnyCatalog(source.Latest(ctx, db))
	return c.Indexes[x.Name].Built(), err
}

// MigrateSoon begins the passes for a call that doesn't depend on them. It does so only once, and not after Prepare, so
// that a migration which fails doesn't burden every call.
func (t *Table) MigrateSoon(ctx context.Context, db model.DB) {
	if !t.stores.Of(db).triedMigrations.Swap(true) {
		t.startMigrations(ctx, db)
	}
}

// unfinishedError explains to a query why an index's build has not completed.
func (t *Table) unfinishedError(from source.Source, x *schema.Index, r tablecatalog.Index) error {
	at, _ := t.schema.ReadProgress(source.Bypass(from), t.schema.Layout(x.Name, r).Progress())
	if at.Failure != "" {
		return t.schema.IndexError(x.Name, schema.ErrNotBuilt,
			"its build has not completed, because it failed on a row: %s; change the row", at.Failure)
	}
	return t.schema.IndexError(x.Name, schema.ErrNotBuilt,
		"its build has not completed on this replica, and kv.Local does not wait")
}
