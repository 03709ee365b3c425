package table

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// Prepare first stages each new index: it adds all rows, but lets no query use it. It then publishes them together.
// So if one doesn't fit, no program relies on the others, and all can be removed.

var (
	errDropped = errors.New("it was dropped during the build, by a program or for lack of space")
	// errDiskFull matches the ErrDiskFull of a store and of a client.
	errDiskFull = fault.New(fault.DiskFull, "the disk is full")
)

// lacksSpace reports whether a write was refused because of a quota, the memory or the disk.
func lacksSpace(err error) bool { return errors.Is(err, model.ErrQuota) || errors.Is(err, errDiskFull) }

// isUnfinished reports whether an index is being built, and no program can rely on it yet. With Rebuild, programs
// have used it before a restore, and their queries complete it.
func isUnfinished(r indexRecord) bool { return r.Maintained() && !r.Built() && !r.Rebuild }

// stage adds all rows to the index, including those that became pending meanwhile.
func (b *builder) stage(ctx context.Context) error {
	if err := inBatches(ctx, b.db, b.batchRows, b.scan); err != nil {
		return err
	}
	indexed, err := b.catchUp(ctx)
	b.scanned += indexed
	b.staged = err == nil
	return err
}

// publish lets queries use staged indexes, all from the same revision on if they fit into a transaction.
func publish(ctx context.Context, db model.DB, staged []*builder) error {
	if len(staged) == 0 {
		return nil
	}
	err := inBatches(ctx, db, 0, func(tx *txn.Tx, limit *batchLimit) (bool, error) {
		// An index may have been removed and begun again since it was staged, so only its stored progress counts.
		for _, b := range staged {
			if more, err := b.scan(tx, &batchLimit{size: limit.size}); more || err != nil {
				return more, err
			}
		}
		for _, b := range staged {
			if err := b.markBuilt(tx); err != nil {
				return false, err
			}
		}
		return false, nil
	})
	if half := len(staged) / 2; half > 0 && errors.Is(err, model.ErrTooLarge) {
		return errors.Join(publish(ctx, db, staged[:half]), publish(ctx, db, staged[half:]))
	}
	return err
}

// buildOrRemove is build, but leaves no unfinished index if the store has no space for it.
func (b *builder) buildOrRemove(ctx context.Context) error {
	err := b.build(ctx)
	if lacksSpace(err) {
		return errors.Join(err, b.table.removeUnfinished(ctx, b.db, []*index{b.index}))
	}
	return err
}

// removeUnfinished removes those of the indexes that are unfinished. It needs no space, because the catalog shrinks.
func (t *core) removeUnfinished(ctx context.Context, db model.DB, indexes []*index) error {
	removed := map[string]uint64{}
	_, err := t.drop(ctx, db, func(name string, r indexRecord) bool {
		delete(removed, name) // The transaction may be repeated.
		if findIndex(indexes, name) == nil || !isUnfinished(r) {
			return false
		}
		removed[name] = r.Generation
		return true
	})
	if err == nil {
		err = maintain(ctx, db, func(tx *txn.Tx) error { return t.releaseGenerations(tx, removed) })
	}
	if err != nil {
		return fmt.Errorf("table %s: removing its unfinished indexes: %w; the next Prepare tries again", t.name, err)
	}
	return nil
}

// releaseGenerations gives back the generations of removed indexes. The next attempt at an index's first build
// then counts as the first again, and refuses the rows that it can't index.
func (t *core) releaseGenerations(tx *txn.Tx, removed map[string]uint64) error {
	for name, generation := range removed {
		c, err := t.readAnyCatalog(inTx{tx})
		if err != nil {
			return err
		}
		// The next build would take a remaining key for its own.
		empty, err := isEmpty(inTx{tx}, string(t.indexKeys(name, generation)))
		if err != nil {
			return err
		}
		if r := c.Indexes[name]; empty && isDropped(r) && r.Generation == generation {
			r.Generation--
			t.writeCatalog(tx, c.With(name, r))
		}
	}
	return nil
}

// isDropped reports whether an index once had keys, and nothing needs them any more.
func isDropped(r indexRecord) bool {
	return r.State == tablecatalog.Unbuilt && r.Generation > 0 && !r.Rebuild
}

// purgeLeftovers deletes the keys that an interrupted removal of an index has left, whichever program began it.
func (t *core) purgeLeftovers(ctx context.Context, db model.DB) error {
	from := &snapshot{ctx: ctx, db: db}
	c, err := t.readAnyCatalog(from)
	if err != nil {
		return err
	}
	for name, r := range c.Indexes {
		if !isDropped(r) {
			continue
		}
		keys := t.indexKeys(name, r.Generation)
		left, err := listKeys(from, string(keys), nil, 2)
		// The guard is no leftover: the writers that still declare a unique index use it.
		isLeftover := func(key []byte) bool { return !bytes.Equal(join(string(keys), key), keys.guard()) }
		if slices.ContainsFunc(left, isLeftover) {
			err = t.purge(ctx, db, name, r.Generation)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
