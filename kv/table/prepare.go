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
	// step is a text such as "jobs: index owner" or "jobs: comparison of index owner".
	Progress func(step string, rows int)
	// DropUndeclared removes the indexes and index versions that this program does not declare. Set it once
	// no running program queries them. A program that declares them builds them again in its Prepare.
	// The option acts once for each set of declared indexes, so that a restart spares the indexes of a newer
	// program. [Table.RetireIndex] says more exactly what to remove.
	DropUndeclared bool
}

// Prepare runs the tables' pending migrations, builds their indexes, and compares those with all rows unless this build
// of the program has done so before. A table does that itself at its first use of a store, so call Prepare to have it
// done early, or to build an index again that was dropped.
//
// All replicas may call it at the same time, while others read and write. It blocks until the
// work is done, which takes a few reads if nothing is pending. A later call resumes interrupted work.
// If the replica is catching up, as after a restore, Prepare waits for it until ctx is done.
//
// A row that can't be migrated, or added to a new index, causes an error that names it, such as a
// *DuplicateError. Prepare then continues with the next index, or after a migration with the next table, but it
// runs no further [Convert].
// Replace or delete the row, and call it again. Once an index has been built, no row fails Prepare, so
// you can always roll back. Queries and [Secondary.Verify] report such a row.
//
// Queries can use the new indexes once all of them are built. If one doesn't fit into the store, Prepare stops, removes
// them, and fails with kv.ErrQuota. A replica that is building them too may fail with ErrNotBuilt. What precedes a
// migration or the drop of a retired index is not undone.
//
// Prepare fails with ErrEncodingMismatch or ErrIndexMismatch if a declaration contradicts the store, for
// example if a field has changed from a number to a string. It has then changed nothing for other programs.
func Prepare(ctx context.Context, db model.DB, tables ...Any) error {
	return PrepareWith(ctx, db, PrepareOptions{}, tables...)
}

// PrepareWith is Prepare with options.
func PrepareWith(ctx context.Context, db model.DB, opts PrepareOptions, tables ...Any) error {
	p := preparation{db: db, opts: opts}
	cores := make([]*core, len(tables))
	for i, table := range tables {
		cores[i] = table.untyped()
		cores[i].stores.of(db).attempted.Store(true)
	}
	return p.run(ctx, cores)
}

func (p *preparation) run(ctx context.Context, tables []*core) error {
	for i := 0; i < len(tables) && !mustAbandon(p.err()); i++ {
		err := whenServing(ctx, func() error { return p.prepare(ctx, tables[i]) })
		p.errs = append(p.errs, err)
	}
	if !mustAbandon(p.err()) {
		p.errs = append(p.errs, whenServing(ctx, func() error { return p.publish(ctx) }))
	}
	if mustAbandon(p.err()) {
		for _, table := range tables {
			p.errs = append(p.errs, table.abandon(ctx, p.db, p.abandons))
		}
	}
	return p.err()
}

// mustAbandon reports whether this replica, or another that builds the same indexes, has run out of space.
func mustAbandon(err error) bool { return errors.Is(err, model.ErrQuota) || errors.Is(err, errDropped) }

// catchUpPause is the time between attempts on a replica that is catching up.
const catchUpPause = 50 * time.Millisecond

// whenServing repeats a step while the replica is catching up.
func whenServing(ctx context.Context, step func() error) error {
	for {
		err := step() // Each step records its progress, so none is applied twice.
		if !errors.Is(err, fault.ErrCatchingUp) {
			return err
		}
		if ended := clock.Sleep(ctx, catchUpPause); ended != nil {
			return fmt.Errorf("%w (gave up waiting: %w)", err, ended)
		}
	}
}

// preparation is one call of Prepare, or a first use.
type preparation struct {
	db   model.DB
	opts PrepareOptions
	// firstUse is set if the program has not asked for the work. It then creates no table and no index that was
	// dropped, and compares only the first rows.
	firstUse bool
	// staged has the new indexes that have all rows, but that no query can use yet.
	staged []*builder
	// errs has the results of the tables so far.
	errs []error
}

func (p *preparation) err() error { return errors.Join(p.errs...) }

// abandons reports whether a failed call removes an unfinished index. If it has not run out of space itself, it spares
// the builds that others have begun since, which may fit.
func (p *preparation) abandons(x *index, r indexRecord) bool {
	own := slices.ContainsFunc(p.staged, func(b *builder) bool { return b.builds(x, r) })
	return own || errors.Is(p.err(), model.ErrQuota)
}

func (p *preparation) reporter(t *core, step string) func(int) {
	return func(rows int) {
		if p.opts.Progress != nil {
			p.opts.Progress(t.name+": "+step, rows)
		}
	}
}

// prepare does a table's work, but may leave its new indexes staged.
func (p *preparation) prepare(ctx context.Context, t *core) error {
	// A program without the right to write must start all the same, and admit reports other causes.
	_ = t.purgeDropped(ctx, p.db)
	if err := p.admit(ctx, t); err == errNoTable {
		return nil
	} else if err != nil {
		return err
	}
	if err := p.migrate(ctx, t); err != nil {
		return err
	}
	var errs []error
	for _, x := range t.declaredIndexes() {
		err := p.build(ctx, t, x)
		errs = append(errs, err)
		if mustAbandon(err) {
			break
		}
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	c, err := t.readAnyCatalog(&snapshot{ctx: ctx, db: p.db})
	if err == nil && t.mayDrop(c, p.opts.DropUndeclared) {
		// An index must outlast the build of its successor, but the next table may need its space.
		err = p.publish(ctx)
	}
	if err != nil {
		return err
	}
	return t.dropRetired(ctx, p.db, p.opts.DropUndeclared)
}

func (p *preparation) migrate(ctx context.Context, t *core) error {
	t.stores.of(p.db).triedMigrations.Store(true)
	var pending []migration
	err := txn.Read(ctx, p.db, func(tx *txn.Tx) (err error) {
		pending, err = t.pendingMigrations(inTx{tx})
		return err
	})
	if err != nil {
		return err
	}
	if len(pending) == 0 {
		return t.settleForPrepare(ctx, p.db)
	}
	if err := p.publish(ctx); err != nil { // A migration may query the indexes of the earlier tables.
		return err
	}
	for _, m := range pending {
		report := p.reporter(t, "migration "+m.name)
		switch {
		case m.convert == nil:
			err = t.migrate(ctx, p.db, m, report)
		case p.err() != nil:
			// This version won't start, so it must not lock out the earlier one.
			err = errors.New("the conversion was not run, because an earlier table has failed")
		default:
			err = t.convert(ctx, p.db, m, report)
		}
		if err != nil {
			return fmt.Errorf("table %s: migration %s: %w", t.name, m.name, fault.Reason(err))
		}
	}
	return t.settleForPrepare(ctx, p.db)
}

// build stages a new index, or brings another up to date.
func (p *preparation) build(ctx context.Context, t *core, x *index) error {
	b := &builder{table: t, index: x, db: p.db, progress: p.reporter(t, "index "+x.name), keepsPending: true}
	b.firstUse = p.firstUse
	r, err := b.start(ctx)
	if err != nil || !r.Maintained() {
		return err
	}
	if !isUnfinished(r) {
		if err := b.resume(ctx, r); err != nil {
			return err
		}
		return p.compareBuilt(ctx, b)
	}
	if err := b.stage(ctx); err != nil {
		return err
	}
	p.staged = append(p.staged, b)
	return nil
}

// publish lets queries use the staged indexes.
func (p *preparation) publish(ctx context.Context) error {
	if len(p.staged) == 0 {
		return nil
	}
	if err := publish(ctx, p.db, p.staged); err != nil {
		return err
	}
	for _, b := range p.staged {
		// It is too late to remove the index, and queries find the pending rows. So the program may start.
		if err := b.finish(ctx); err != nil && !errors.Is(err, model.ErrQuota) {
			return err
		}
	}
	published := p.staged
	p.staged = nil
	for _, b := range published {
		if err := p.compareBuilt(ctx, b); err != nil {
			return err
		}
	}
	return nil
}

// register records a table's kinds and declarations, or fails if the program can't read its rows.
func (p *preparation) register(ctx context.Context, t *core) error {
	var checked bool
	err := maintain(ctx, p.db, func(tx *txn.Tx) error {
		checked = false
		if err := p.checkExists(tx, t); err != nil {
			return err
		}
		c, err := t.openCatalog(tx)
		if err != nil {
			return err
		}
		v, err := t.viewMigrations(tx, c)
		if err == nil && !p.firstUse {
			err = t.checkDeclared(v)
		}
		if err != nil {
			return err
		}
		converts, err := t.mustConvert(inTx{tx})
		if err == nil && !converts {
			_, err = t.admitKinds(tx, c)
		}
		if err != nil {
			return err
		}
		checked = true
		if err := t.allowMarks(tx); err != nil {
			return err
		}
		return t.recordProgram(tx, c)
	})
	if err != nil && checked {
		// A program without the right or the space to write must start all the same. Its first put records its kinds.
		return maintain(ctx, p.db, t.allowMarks)
	}
	return err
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
