package index

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/table/rows"
	"github.com/ledgerkv/ledgerkv/internal/table/schema"
	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// purgeKeys is how many keys of a dropped index are deleted at a time.
const purgeKeys = 4096

// Drop removes all versions of an index. It fails with model.ErrNotFound if the catalog has none.
func (t *Table) Drop(ctx context.Context, db model.DB, name string) error {
	isVersion := func(index string, _ tablecatalog.Index) bool { return schema.IsVersionOf(index, name) }
	dropped, err := t.dropSelected(ctx, db, isVersion)
	if err == nil && dropped == 0 {
		err = fmt.Errorf("table %s: the store has no index %.256q: %w", t.schema.Name, name, model.ErrNotFound)
	}
	return err
}

// dropSelected removes the selected indexes, and returns their number.
func (t *Table) dropSelected(
	ctx context.Context, db model.DB, selected func(string, tablecatalog.Index) bool,
) (int, error) {
	var generations map[string]uint64
	err := source.Maintain(ctx, db, func(tx *txn.Tx) error {
		generations = map[string]uint64{}
		c, err := t.schema.ReadAnyCatalog(source.In(tx))
		for name, r := range c.Indexes {
			if !selected(name, r) {
				continue
			}
			generations[name] = r.Generation
			if !r.Unwanted() {
				c = c.With(name, unwanted(r))
				t.schema.WriteCatalog(tx, c)
			}
		}
		return err
	})
	for name, generation := range generations {
		if err == nil {
			err = t.purge(ctx, db, name, generation)
		}
	}
	return len(generations), err
}

// purge deletes the keys of an index up to a generation that the catalog has dropped, and that is
// therefore no longer written.
func (t *Table) purge(ctx context.Context, db model.DB, index string, last uint64) error {
	// The keys go first, because rewriting references takes space. One stays until that is done, so that a later call
	// finds an interrupted purge without reading the references.
	found, err := t.deleteGenerations(ctx, db, index, last, true)
	if !found || err != nil {
		return err
	}
	err = t.unlistDropped(ctx, db)
	if errors.Is(err, model.ErrQuota) || errors.Is(err, fault.ErrPermanent) {
		// A drop needs neither space nor the right to use the rows' leases. Nothing reads what remains, and a later
		// purge removes it.
		return nil
	}
	if err == nil {
		_, err = t.deleteGenerations(ctx, db, index, last, false)
	}
	return err
}

// unlistDropped removes the dropped indexes from the compact references.
func (t *Table) unlistDropped(ctx context.Context, db model.DB) error {
	prefix := tablecatalog.CompactReferences(t.schema.Name)
	var next []byte
	return source.InBatches(ctx, db, 0, func(tx *txn.Tx, limit *source.BatchLimit) (more bool, _ error) {
		c, err := t.schema.ReadAnyCatalog(source.In(tx))
		if err != nil {
			return false, err
		}
		var passed []byte
		var changed []model.Item
		var keys [][]byte
		references := source.StartingAt(prefix, next, limit.Size)
		for reference, err := range source.Each(source.In(tx).Untracked(), references) {
			if err != nil {
				return false, err
			}
			passed = reference.Key[len(prefix):]
			limit.Add(len(reference.Value))
			if rest := c.WithoutDropped(reference.Value); len(rest) < len(reference.Value) {
				reference.Value = rest
				changed = append(changed, reference)
				keys = append(keys, reference.Key)
			}
			if limit.Reached() {
				break
			}
		}
		// A put that changes a reference removes the dropped indexes too, so a row can cause only one conflict.
		tx.Prefetch(keys...)
		for _, reference := range changed {
			if _, _, err := source.In(tx).Get(reference.Key); err != nil {
				return false, err
			}
			rows.ShrinkReference(tx, reference.Key, reference.Value, reference.Lease)
		}
		tx.OnCommit(func(model.Revision) { next = source.Successor(passed) })
		return limit.Reached(), nil
	})
}

// deleteGenerations deletes an index's own keys, up to a generation. With keepLast it leaves the last key of each
// generation, and reports whether there is one.
func (t *Table) deleteGenerations(
	ctx context.Context, db model.DB, index string, last uint64, keepLast bool,
) (kept bool, _ error) {
	var generation uint64
	err := source.InBatches(ctx, db, purgeKeys, func(tx *txn.Tx, limit *source.BatchLimit) (bool, error) {
		c, err := t.schema.ReadAnyCatalog(source.In(tx))
		if err != nil {
			return false, err
		}
		for g := generation; g <= last; g++ {
			r := c.Indexes[index]
			if r.Uses(g) {
				continue
			}
			layout := t.schema.Layout(index, tablecatalog.Index{Generation: g})
			prefix := layout.Prefix
			keys, more, err := limit.List(source.In(tx).Untracked(), prefix, nil)
			if err != nil {
				return false, err
			}
			if len(keys) == 0 {
				continue
			}
			from := source.Join(prefix, keys[0])
			to := source.Join(prefix, keys[len(keys)-1])
			if keepLast && !more && !bytes.Equal(to, layout.Guard()) {
				kept = true
			} else {
				to = source.Successor(to)
			}
			if r.Generation == g {
				// Writers still use this guard. One that has read it as absent would miss another's put of it.
				deleteExcept(tx, from, to, layout.Guard())
			} else {
				tx.DeleteRange(from, to)
			}
			tx.OnCommit(func(model.Revision) {
				generation = g
				if !more {
					generation++
				}
			})
			return true, nil
		}
		return false, nil
	})
	return kept, err
}

// deleteExcept deletes the keys in [from, to), except for one.
func deleteExcept(tx *txn.Tx, from, to, kept []byte) {
	if end := min(string(to), string(kept)); string(from) < end {
		tx.DeleteRange(from, []byte(end))
	}
	if start := max(string(from), string(source.Successor(kept))); start < string(to) {
		tx.DeleteRange([]byte(start), to)
	}
}

// unwanted returns the record of an index that a program drops or retires.
func unwanted(r tablecatalog.Index) tablecatalog.Index {
	return tablecatalog.Index{State: tablecatalog.Unbuilt, Generation: max(r.Generation, 1)}
}

// PurgeDropped deletes the remaining keys of the indexes that any program has dropped.
func (t *Table) PurgeDropped(ctx context.Context, db model.DB) error {
	c, err := t.schema.ReadAnyCatalog(source.Latest(ctx, db))
	for name, r := range c.Indexes {
		if err == nil && r.Dropped() && r.Generation > 0 {
			err = t.purge(ctx, db, name, r.Generation)
		}
	}
	return err
}

// maxDrops is how many programs a catalog remembers as having used DropUndeclared.
const maxDrops = 64

// DropRetired deletes the retired indexes and, if undeclared is set, those that dropUndeclared has dropped.
func (t *Table) DropRetired(ctx context.Context, db model.DB, undeclared bool) error {
	if undeclared {
		needed := true
		err := source.Maintain(ctx, db, func(tx *txn.Tx) (err error) {
			needed, err = t.dropUndeclared(tx)
			return err
		})
		if err != nil && needed { // With nothing to drop, a program without the right or the space to write starts.
			return err
		}
	}
	isRetired := func(index string, _ tablecatalog.Index) bool { return t.schema.IsRetired(index) }
	_, err := t.dropSelected(ctx, db, isRetired)
	if err != nil || !undeclared {
		return err
	}
	return t.PurgeDropped(ctx, db)
}

// dropUndeclared drops the indexes that this program lacks, but only once for each set of declared indexes.
// The program may be restarted while its successor is deployed, whose new indexes it lacks too.
// It reports whether there was any index to drop.
func (t *Table) dropUndeclared(tx *txn.Tx) (dropped bool, _ error) {
	declared := t.schema.Indexes()
	var names []string
	for _, x := range declared {
		names = append(names, x.Name)
	}
	slices.Sort(names)
	sum := sha256.Sum256([]byte(strings.Join(names, "/")))
	program := fmt.Sprintf("%x", sum[:8])
	c, err := t.schema.ReadAnyCatalog(source.In(tx))
	if err != nil || slices.Contains(c.Drops, program) {
		return false, err
	}
	c.Drops = slices.Concat(c.Drops[max(0, len(c.Drops)+1-maxDrops):], []string{program})
	for name, r := range c.Indexes {
		if schema.FindIndex(declared, name) == nil && !r.Dropped() {
			dropped = true
			c = c.With(name, unwanted(r))
		}
	}
	t.schema.WriteCatalog(tx, c)
	return dropped, nil
}
