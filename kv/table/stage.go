package table

import (
	"context"
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// Prepare first stages each new index: it adds all rows, but lets no query use it. It then publishes them together.
// So if one doesn't fit, no program relies on the others, and all can be abandoned.

var errDropped = errors.New("it was dropped during the build, by a program or for lack of space")

// isUnfinished reports whether an index is being built, and no program can rely on it yet. Programs may have used
// one with Rebuild before a restore, and one without Marks before release 0.3 rewrote the catalog.
func isUnfinished(r indexRecord) bool { return r.Maintained() && !r.Built() && !r.Rebuild && r.Marks }

// isDropped reports whether nothing needs an index's entries. With Rebuild, it waits for its program after a restore.
func isDropped(r indexRecord) bool { return r.State == tablecatalog.Unbuilt && !r.Rebuild }

// isUnwanted reports whether a program has dropped or retired an index. One that has generation 0 was never built, and
// an abandoned one only lacked space.
func isUnwanted(r indexRecord) bool { return isDropped(r) && r.Generation > 0 && !r.Abandoned() }

// unwanted returns the record of an index that a program drops or retires.
func unwanted(r indexRecord) indexRecord {
	return indexRecord{State: tablecatalog.Unbuilt, Generation: max(r.Generation, 1)}
}

// isFirstBuild reports whether no build of an index has completed before the one with this record and progress.
func isFirstBuild(r indexRecord, at progress) bool { return r.Generation == 1 || at.First }

// stage adds all rows to the index, including those that became pending meanwhile.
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
	return inBatches(ctx, db, 0, func(tx *txn.Tx, limit *batchLimit) (bool, error) {
		batch := staged[:min(limit.size, len(staged))]
		// A restore may have set a build back since it was staged, so only its stored progress counts.
		for _, b := range batch {
			if more, err := b.scan(tx, &batchLimit{size: limit.size}); more || err != nil {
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
func (b *builder) builds(x *index, r indexRecord) bool {
	return b.index == x && b.record.Generation == r.Generation
}

// abandon removes the selected indexes if they are unfinished. It needs no space, because the catalog shrinks.
func (t *core) abandon(ctx context.Context, db model.DB, selected func(*index, indexRecord) bool) error {
	err := maintain(ctx, db, func(tx *txn.Tx) error {
		c, err := t.readAnyCatalog(inTx{tx})
		if err != nil {
			return err
		}
		for _, x := range t.declaredIndexes() {
			r := c.Indexes[x.name]
			if !isUnfinished(r) || !selected(x, r) {
				continue
			}
			// Other builders advance the progress all the time, but First doesn't change.
			at, err := readProgress(inTx{tx}.untracked(), t.indexKeys(x.name, r).Progress())
			if err != nil {
				return err
			}
			// The generation is never used again, because a builder that is paused may still hold it.
			dropped := indexRecord{State: tablecatalog.Unbuilt, Generation: r.Generation}
			if isFirstBuild(r, at) {
				dropped.Definition = r.Definition
			}
			c = c.With(x.name, dropped)
			t.writeCatalog(tx, c)
		}
		return nil
	})
	if err == nil {
		err = t.purgeDropped(ctx, db)
	}
	if err != nil {
		return fmt.Errorf("table %s: removing its unfinished indexes: %w; call Prepare again", t.name, err)
	}
	return nil
}

// purgeDropped deletes the remaining keys of the indexes that any program has dropped.
func (t *core) purgeDropped(ctx context.Context, db model.DB) error {
	c, err := t.readAnyCatalog(&snapshot{ctx: ctx, db: db})
	for name, r := range c.Indexes {
		if err == nil && isDropped(r) && r.Generation > 0 {
			err = t.purge(ctx, db, name, r.Generation)
		}
	}
	return err
}
