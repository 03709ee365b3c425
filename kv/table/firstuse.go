package table

import (
	"context"
	"fmt"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// A table prepares itself when a call finds unfinished work in a store. The work runs in the background, so that it
// advances however short the callers' deadlines are. After a failure, the next call that depends on it tries again.

// awaitMigrations runs the pending migrations, or joins the run in progress, and waits until ctx is done. That run may
// have begun before the caller's read, so the caller has to restart its source and check again.
func (t *core) awaitMigrations(ctx context.Context, db model.DB) error {
	run := t.stores.of(db).migrating.start(ctx, db, func(ctx context.Context) error {
		p := preparation{db: db}
		return whenServing(ctx, func() error {
			if err := t.admit(ctx, db); err != nil {
				return err
			}
			return p.migrate(ctx, t)
		})
	})
	return t.awaitRun(ctx, run)
}

// awaitRun waits for a part of the table's preparation.
func (t *core) awaitRun(ctx context.Context, run *taskRun) error {
	if err := run.wait(ctx); err != nil {
		return fmt.Errorf("preparing table %s: %w", t.name, err)
	}
	return nil
}
