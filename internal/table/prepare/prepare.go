package prepare

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/table/index"
	"github.com/ledgerkv/ledgerkv/internal/table/schema"
	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// Options are table.PrepareOptions, which documents them.
type Options struct {
	Progress       func(step string, rows int)
	DropUndeclared bool
}

// Run does all the work on tables that a program has asked for; see table.Prepare.
func Run(ctx context.Context, db model.DB, opts Options, tables []*Table) error {
	for _, t := range tables {
		t.schema.StateOf(db).Attempted.Store(true)
	}
	return newPreparation(db, opts, false).run(ctx, tables)
}

// preparation is one call of Prepare, or a first use.
type preparation struct {
	db   model.DB
	opts Options
	// firstUse is set if the program has not asked for the work. It then creates no table and no index that was
	// dropped, and compares only the first rows.
	firstUse bool
	indexes  *index.Staging
	// errs has the results of the tables so far.
	errs []error
}

func newPreparation(db model.DB, opts Options, firstUse bool) *preparation {
	p := &preparation{db: db, opts: opts, firstUse: firstUse}
	p.indexes = index.NewStaging(db, firstUse, p.reporter)
	return p
}

func (p *preparation) run(ctx context.Context, tables []*Table) error {
	for i := 0; i < len(tables) && !mustAbandon(p.err()); i++ {
		err := whenServing(ctx, func() error { return p.prepare(ctx, tables[i]) })
		p.errs = append(p.errs, err)
	}
	if !mustAbandon(p.err()) {
		p.errs = append(p.errs, whenServing(ctx, func() error { return p.indexes.Publish(ctx) }))
	}
	if mustAbandon(p.err()) {
		for _, table := range tables {
			p.errs = append(p.errs, table.index.Abandon(ctx, p.db, p.abandons))
		}
	}
	return p.err()
}

// mustAbandon reports whether this replica, or another that builds the same indexes, has run out of space.
func mustAbandon(err error) bool {
	return errors.Is(err, model.ErrQuota) || errors.Is(err, index.ErrDropped)
}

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

func (p *preparation) err() error { return errors.Join(p.errs...) }

// abandons reports whether a failed call removes an unfinished index. If it has not run out of space itself, it spares
// the builds that others have begun since, which may fit.
func (p *preparation) abandons(x *schema.Index, r tablecatalog.Index) bool {
	return p.indexes.Has(x, r) || errors.Is(p.err(), model.ErrQuota)
}

func (p *preparation) reporter(table, step string) func(int) {
	return func(rows int) {
		if p.opts.Progress != nil {
			p.opts.Progress(table+": "+step, rows)
		}
	}
}

// prepare does a table's work, but may leave its new indexes staged.
func (p *preparation) prepare(ctx context.Context, t *Table) error {
	// A program without the right to write must start all the same, and admit reports other causes.
	_ = t.index.PurgeDropped(ctx, p.db)
	if err := p.admit(ctx, t); err == errNoTable {
		return nil
	} else if err != nil {
		return err
	}
	if err := p.migrate(ctx, t); err != nil {
		return err
	}
	var errs []error
	for _, x := range t.schema.Indexes() {
		err := p.indexes.Build(ctx, t.index, x)
		errs = append(errs, err)
		if mustAbandon(err) {
			break
		}
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	c, err := t.schema.ReadAnyCatalog(source.Latest(ctx, p.db))
	if err == nil && t.schema.MayDrop(c, p.opts.DropUndeclared) {
		// An index must outlast the build of its successor, but the next table may need its space.
		err = p.indexes.Publish(ctx)
	}
	if err != nil {
		return err
	}
	return t.index.DropRetired(ctx, p.db, p.opts.DropUndeclared)
}

func (p *preparation) migrate(ctx context.Context, t *Table) error {
	t.stores.Of(p.db).triedMigrations.Store(true)
	var unfinished []schema.Migration
	err := txn.Read(ctx, p.db, func(tx *txn.Tx) (err error) {
		unfinished, err = t.schema.UnfinishedMigrations(source.In(tx))
		return err
	})
	if err != nil {
		return err
	}
	if len(unfinished) == 0 {
		return t.migrate.SettleForPrepare(ctx, p.db)
	}
	if err := p.indexes.Publish(ctx); err != nil { // A migration may query the indexes of the earlier tables.
		return err
	}
	for _, m := range unfinished {
		report := p.reporter(t.schema.Name, "migration "+m.Name)
		switch {
		case m.Convert == nil:
			err = t.migrate.Run(ctx, p.db, m, report)
		case p.err() != nil:
			// This version won't start, so it must not lock out the earlier one.
			err = errors.New("the conversion was not run, because an earlier table has failed")
		default:
			err = t.migrate.Convert(ctx, p.db, m, report)
		}
		if err != nil {
			return fmt.Errorf("table %s: migration %s: %w", t.schema.Name, m.Name, fault.Reason(err))
		}
	}
	return t.migrate.SettleForPrepare(ctx, p.db)
}
