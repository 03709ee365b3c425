package table

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// Any is a *Table with any key and value types.
type Any interface{ untyped() *core }

func (t *Table[K, V]) untyped() *core { return t.core }

// PrepareOptions configure PrepareWith.
type PrepareOptions struct {
	// Progress, if set, is called after each batch with the number of rows that a step has passed. The
	// step is a text such as "jobs: index owner".
	Progress func(step string, rows int)
	// DropUndeclared removes the indexes and index versions that this program does not declare. Set it once
	// no running program queries them. A program that declares them builds them again in its Prepare.
	// The option acts once for each set of declared indexes, so that a restart spares the indexes of a newer
	// program. [Table.RetireIndex] says more exactly what to remove.
	DropUndeclared bool
}

// Prepare runs the tables' pending migrations, and then builds their indexes. Call it when your program
// starts. All replicas may call it at the same time, while others read and write. It blocks until the
// work is done, which takes a few reads if nothing is pending. A later call resumes interrupted work.
// If the replica is catching up, as after a restore, Prepare waits for it until ctx is done.
//
// A row that can't be migrated, or added to a new index, causes an error that names it, such as a
// *DuplicateError. Prepare then continues with the next index, or after a migration with the next table.
// Replace or delete the row, and call it again. Once an index has been built, no row fails Prepare, so
// you can always roll back. Queries and [Secondary.Verify] report such a row.
//
// Prepare fails with ErrEncodingMismatch or ErrIndexMismatch if a declaration contradicts the store, for
// example if a field has changed from a number to a string. It has then changed nothing for other programs.
func Prepare(ctx context.Context, db model.DB, tables ...Any) error {
	return PrepareWith(ctx, db, PrepareOptions{}, tables...)
}

// PrepareWith is Prepare with options.
func PrepareWith(ctx context.Context, db model.DB, opts PrepareOptions, tables ...Any) error {
	var errs []error
	for _, t := range tables {
		errs = append(errs, t.untyped().prepareWhenServing(ctx, db, opts))
	}
	return errors.Join(errs...)
}

// catchUpPause is the time between attempts on a replica that is catching up.
const catchUpPause = 50 * time.Millisecond

func (t *core) prepareWhenServing(ctx context.Context, db model.DB, opts PrepareOptions) error {
	for {
		err := t.prepare(ctx, db, opts) // Each step records its progress, so none is applied twice.
		if !errors.Is(err, fault.ErrCatchingUp) {
			return err
		}
		if ended := clock.Sleep(ctx, catchUpPause); ended != nil {
			return fmt.Errorf("%w (gave up waiting: %w)", err, ended)
		}
	}
}

func (t *core) prepare(ctx context.Context, db model.DB, opts PrepareOptions) error {
	t.mu.RLock()
	indexes := t.indexes
	migrations := t.migrations
	t.mu.RUnlock()
	reporter := func(step string) func(int) {
		return func(rows int) {
			if opts.Progress != nil {
				opts.Progress(t.name+": "+step, rows)
			}
		}
	}
	if err := t.admit(ctx, db); err != nil {
		return err
	}
	for _, m := range migrations {
		if err := t.migrate(ctx, db, m, reporter("migration "+m.name)); err != nil {
			return fmt.Errorf("table %s: migration %s: %w", t.name, m.name, err)
		}
	}
	var errs []error
	for _, x := range indexes {
		b := builder{table: t, index: x, db: db, progress: reporter("index " + x.name), keepsPending: true}
		err := b.build(ctx)
		if err == nil {
			err = txn.Read(ctx, db, func(tx *txn.Tx) error { return t.checkSample(inTx{tx}, x, b.keys()) })
		}
		errs = append(errs, err)
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	return t.dropRetired(ctx, db, opts.DropUndeclared)
}

// admit registers the table for Prepare.
func (t *core) admit(ctx context.Context, db model.DB) error {
	var checked bool
	err := maintain(ctx, db, func(tx *txn.Tx) error {
		checked = false
		converts, err := t.mustConvert(inTx{tx})
		if err == nil && !converts {
			_, err = t.register(tx)
		}
		if err == nil {
			err = t.checkIndexes(tx)
		}
		if err != nil {
			return err
		}
		checked = true
		return t.allowMarks(tx)
	})
	if err != nil && checked {
		// A program without the right or the space to write must start all the same. Its first put records its kinds.
		return maintain(ctx, db, t.allowMarks)
	}
	return err
}

// checkIndexes fails if a declaration contradicts an index that writers maintain. It comes before all work, because a
// version that is refused must not leave a migration, another index or its own entries behind.
func (t *core) checkIndexes(tx *txn.Tx) error {
	c, err := t.readCatalog(inTx{tx})
	if err != nil {
		return err
	}
	pending, err := t.pendingMigrations(inTx{tx})
	if err != nil {
		return err
	}
	for _, x := range t.declaredIndexes() {
		r := c.Indexes[x.name]
		if !r.Maintained() {
			continue
		}
		if err := t.checkDefinition(x, r); err != nil {
			return err
		}
		if err := t.checkSample(inTx{tx}.untracked(), x, t.indexKeys(x.name, r.Generation), pending...); err != nil {
			return err
		}
	}
	return nil
}

// allowMarks records the table's declarations, and lets programs write that lack an index which release 0.3 has
// recorded.
func (t *core) allowMarks(tx *txn.Tx) error {
	c, err := t.registerUnchecked(tx)
	if err != nil {
		return err
	}
	for name, r := range c.Indexes {
		if r.Maintained() && !r.Marks {
			r.Marks = true
			c = c.With(name, r)
			t.writeCatalog(tx, c)
		}
	}
	return nil
}
