package index

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/table/schema"
	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// Prepare first stages each new index: it adds all rows, but lets no query use it. It then publishes them together.
// So if one doesn't fit, no program relies on the others, and all can be abandoned.

// ErrDropped ends a build whose generation the catalog no longer has.
var ErrDropped = errors.New("it was dropped during the build, by a program or for lack of space")

// Staging does the work on indexes for one call of Prepare, or for a first use. That may span several tables.
type Staging struct {
	db model.DB
	// firstUse is set if the program has not asked for the work. It then builds no index that was dropped, and compares
	// only the first rows.
	firstUse bool
	reporter func(table, step string) func(rows int)
	// staged has the new indexes that have all rows, but that no query can use yet.
	staged []*builder
}

// NewStaging returns a staging with no index. reporter returns the function that gets the progress of a step.
func NewStaging(db model.DB, firstUse bool, reporter func(table, step string) func(rows int)) *Staging {
	return &Staging{db: db, firstUse: firstUse, reporter: reporter}
}

// Has reports whether this generation of an index is staged, and not yet published.
func (s *Staging) Has(x *schema.Index, r tablecatalog.Index) bool {
	return slices.ContainsFunc(s.staged, func(b *builder) bool { return b.builds(x, r) })
}

// Check fails if a declaration contradicts an index that writers maintain, by its definition or by its entries.
func (s *Staging) Check(ctx context.Context, t *Table, c tablecatalog.Catalog) (err error) {
	for _, x := range t.schema.Indexes() {
		if err := t.schema.CheckDefinition(x, c.Indexes[x.Name]); err != nil {
			return err
		}
	}
	for _, x := range t.schema.Indexes() {
		switch r := c.Indexes[x.Name]; {
		case r.Built():
			err = s.compare(ctx, t, x, r)
		case r.Maintained():
			err = t.compare.CheckUnfinished(ctx, s.db, x, r, !s.firstUse)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *Staging) compare(ctx context.Context, t *Table, x *schema.Index, r tablecatalog.Index) error {
	return t.compare.CheckBuilt(ctx, s.db, x, r, !s.firstUse, s.reporter(t.schema.Name, "comparison of index "+x.Name))
}

// compareBuilt is compare after a build, in which other programs may have taken part.
func (s *Staging) compareBuilt(ctx context.Context, b *builder) error {
	if s.firstUse { // The first call that uses the index compares it.
		return nil
	}
	return s.compare(ctx, b.table, b.index, b.record)
}

// Build stages a new index, or brings another up to date.
func (s *Staging) Build(ctx context.Context, t *Table, x *schema.Index) error {
	b := &builder{table: t, index: x, db: s.db, skipsBadRows: true, firstUse: s.firstUse}
	b.progress = s.reporter(t.schema.Name, "index "+x.Name)
	r, err := b.start(ctx)
	if err != nil || !r.Maintained() {
		return err
	}
	if !r.Unfinished() {
		if err := b.resume(ctx, r); err != nil {
			return err
		}
		return s.compareBuilt(ctx, b)
	}
	if err := b.stage(ctx); err != nil {
		return err
	}
	s.staged = append(s.staged, b)
	return nil
}

// Publish lets queries use the staged indexes.
func (s *Staging) Publish(ctx context.Context) error {
	if len(s.staged) == 0 {
		return nil
	}
	if err := publish(ctx, s.db, s.staged); err != nil {
		return err
	}
	for _, b := range s.staged {
		// It is too late to remove the index, and queries find the unindexed rows. So the program may start.
		if err := b.finish(ctx); err != nil && !errors.Is(err, model.ErrQuota) {
			return err
		}
	}
	published := s.staged
	s.staged = nil
	for _, b := range published {
		if err := s.compareBuilt(ctx, b); err != nil {
			return err
		}
	}
	return nil
}

// isFirstBuild reports whether no build of an index has completed before the one with this record and progress.
func isFirstBuild(r tablecatalog.Index, at tablecatalog.Progress) bool {
	return r.Generation == 1 || at.First
}

// stage adds all rows to the index, including those that others have left unindexed meanwhile.
func (b *builder) stage(ctx context.Context) error {
	if err := b.indexInBatches(ctx, b.scan); err != nil {
		return err
	}
	_, err := b.catchUp(ctx)
	b.progress = nil // Publishing would report the same rows again.
	return err
}

// publish lets queries use staged indexes, all from the same revision on if they fit into a batch.
func publish(ctx context.Context, db model.DB, staged []*builder) error {
	return source.InBatches(ctx, db, 0, func(tx *txn.Tx, limit *source.BatchLimit) (bool, error) {
		batch := staged[:min(limit.Size, len(staged))]
		// A restore may have set a build back since it was staged, so only its stored progress counts.
		for _, b := range batch {
			if more, err := b.scan(tx, &source.BatchLimit{Size: limit.Size}); more || err != nil {
				return more, err
			}
		}
		for _, b := range batch {
			if err := b.markBuilt(tx); err != nil {
				return false, err
			}
		}
		tx.OnCommit(func(model.Revision) { staged = staged[len(batch):] })
		return len(batch) < len(staged), nil
	})
}

// builds reports whether b works on this generation of an index.
func (b *builder) builds(x *schema.Index, r tablecatalog.Index) bool {
	return b.index == x && b.record.Generation == r.Generation
}

// Abandon removes the selected indexes if they are unfinished. It needs no space, because the catalog shrinks.
func (t *Table) Abandon(ctx context.Context, db model.DB, selected func(*schema.Index, tablecatalog.Index) bool) error {
	err := source.Maintain(ctx, db, func(tx *txn.Tx) error {
		c, err := t.schema.ReadAnyCatalog(source.In(tx))
		if err != nil {
			return err
		}
		for _, x := range t.schema.Indexes() {
			r := c.Indexes[x.Name]
			if !r.Unfinished() || !selected(x, r) {
				continue
			}
			// Other builders advance the progress all the time, but First doesn't change.
			at, err := t.schema.ReadProgress(source.In(tx).Untracked(), t.schema.Layout(x.Name, r).Progress())
			if err != nil {
				return err
			}
			// The generation is never used again, because a builder that is paused may still hold it.
			dropped := tablecatalog.Index{State: tablecatalog.Unbuilt, Generation: r.Generation}
			if isFirstBuild(r, at) {
				dropped.Definition = r.Definition
			}
			c = c.With(x.Name, dropped)
			t.schema.WriteCatalog(tx, c)
		}
		return nil
	})
	if err == nil {
		err = t.PurgeDropped(ctx, db)
	}
	if err != nil {
		return fmt.Errorf("table %s: removing its unfinished indexes: %w; call Prepare again", t.schema.Name, err)
	}
	return nil
}
