package table

import (
	"context"
	"errors"
	"fmt"
	"slices"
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
// Queries can use the new indexes once all of them are built. If the store has no space for one, Prepare removes them
// all, and fails with kv.ErrQuota or kv.ErrDiskFull. A replica that is building them too may fail with ErrNotBuilt.
// Migrations are not undone, and neither are the indexes of the tables listed before one with a pending migration.
//
// Prepare fails with ErrEncodingMismatch or ErrIndexMismatch if a declaration contradicts the store, for
// example if a field has changed from a number to a string. It has then changed nothing for other programs.
func Prepare(ctx context.Context, db model.DB, tables ...Any) error {
	return PrepareWith(ctx, db, PrepareOptions{}, tables...)
}

// PrepareWith is Prepare with options.
func PrepareWith(ctx context.Context, db model.DB, opts PrepareOptions, tables ...Any) error {
	p := preparation{db: db, opts: opts}
	for i := 0; i < len(tables) && !p.refused(); i++ {
		p.prepare(ctx, tables[i].untyped())
	}
	p.complete(ctx)
	if p.refused() {
		for _, table := range tables {
			t := table.untyped()
			p.note(t, t.removeUnfinished(ctx, db, t.declaredIndexes()))
		}
	}
	return errors.Join(p.errs...)
}

// catchUpPause is the time between attempts on a replica that is catching up.
const catchUpPause = 50 * time.Millisecond

// whenServing repeats a step while the replica is catching up. Each step records its progress, so none is applied
// twice.
func whenServing(ctx context.Context, step func() error) error {
	for {
		err := step()
		if !errors.Is(err, fault.ErrCatchingUp) {
			return err
		}
		if ended := clock.Sleep(ctx, catchUpPause); ended != nil {
			return fmt.Errorf("%w (gave up waiting: %w)", err, ended)
		}
	}
}

// preparation is one call of Prepare.
type preparation struct {
	db   model.DB
	opts PrepareOptions
	// staged has the new indexes that have all rows, but that no query can use yet.
	staged []*builder
	// waiting has the tables whose retired indexes stay until the staged ones are in use.
	waiting []*core
	errs    []error
	// failed has the tables that one of errs is about.
	failed []*core
}

// note records the result of a step, and reports whether that has succeeded.
func (p *preparation) note(t *core, err error) bool {
	if err != nil {
		p.errs = append(p.errs, err)
		p.failed = append(p.failed, t)
	}
	return err == nil
}

// run is note for a step that waits for the replica.
func (p *preparation) run(ctx context.Context, t *core, step func() error) bool {
	return p.note(t, whenServing(ctx, step))
}

// refused reports whether this replica, or another that builds the same indexes, has run out of space.
func (p *preparation) refused() bool {
	return slices.ContainsFunc(p.errs, func(err error) bool { return lacksSpace(err) || errors.Is(err, errDropped) })
}

func (p *preparation) reporter(t *core, step string) func(int) {
	return func(rows int) {
		if p.opts.Progress != nil {
			p.opts.Progress(t.name+": "+step, rows)
		}
	}
}

// prepare does a table's work, up to the staging of its new indexes.
func (p *preparation) prepare(ctx context.Context, t *core) {
	admitted := p.run(ctx, t, func() error {
		// A program without the right to write must start all the same, and the next step reports other causes.
		if err := t.purgeLeftovers(ctx, p.db); errors.Is(err, fault.ErrCatchingUp) {
			return err
		}
		return t.admit(ctx, p.db)
	})
	if !admitted || !p.migrate(ctx, t) {
		return
	}
	for _, x := range t.declaredIndexes() {
		b := &builder{table: t, index: x, db: p.db, progress: p.reporter(t, "index "+x.name), keepsPending: true}
		p.run(ctx, t, func() error { return p.build(ctx, b) })
		if p.refused() {
			return
		}
	}
	p.waiting = append(p.waiting, t)
	if len(p.staged) == 0 {
		p.complete(ctx)
	}
}

// migrate runs a table's pending migrations, and reports whether they have succeeded.
func (p *preparation) migrate(ctx context.Context, t *core) bool {
	var pending []migration
	ok := p.run(ctx, t, func() (err error) {
		pending, err = t.pendingMigrations(&snapshot{ctx: ctx, db: p.db})
		return err
	})
	if len(pending) == 0 {
		return ok
	}
	p.complete(ctx) // A migration may query the indexes of the earlier tables.
	return !p.refused() && p.run(ctx, t, func() error {
		for _, m := range pending {
			if err := t.migrate(ctx, p.db, m, p.reporter(t, "migration "+m.name)); err != nil {
				return fmt.Errorf("table %s: migration %s: %w", t.name, m.name, err)
			}
		}
		return nil
	})
}

// build stages a new index, or brings another up to date.
func (p *preparation) build(ctx context.Context, b *builder) error {
	r, err := b.start(ctx)
	if err != nil {
		return err
	}
	if isUnfinished(r) {
		err := b.stage(ctx)
		if err == nil {
			p.staged = append(p.staged, b)
		}
		return err
	}
	if err := b.resume(ctx, r); err != nil {
		return err
	}
	return b.checkSample(ctx)
}

func (b *builder) checkSample(ctx context.Context) error {
	return txn.Read(ctx, b.db, func(tx *txn.Tx) error { return b.table.checkSample(inTx{tx}, b.index, b.keys()) })
}

// complete lets queries use the staged indexes, and then drops the retired ones.
func (p *preparation) complete(ctx context.Context) {
	staged := p.staged
	waiting := p.waiting
	p.staged = nil
	p.waiting = nil
	if p.refused() {
		return
	}
	if err := whenServing(ctx, func() error { return publish(ctx, p.db, staged) }); err != nil {
		p.errs = append(p.errs, err)
		return
	}
	for _, b := range staged {
		p.run(ctx, b.table, func() error {
			// It is too late to remove the index, and queries find the pending rows. So the program may start.
			if err := b.finish(ctx); err != nil && !lacksSpace(err) {
				return err
			}
			return b.checkSample(ctx)
		})
	}
	for _, t := range waiting {
		if !slices.Contains(p.failed, t) {
			p.run(ctx, t, func() error { return t.dropRetired(ctx, p.db, p.opts.DropUndeclared) })
		}
	}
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
