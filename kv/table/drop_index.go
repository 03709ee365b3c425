package table

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// purgeKeys is how many keys of a dropped index are deleted at a time.
const purgeKeys = 4096

// DropIndex removes an index from the store, in all its versions, whether or not this program
// declares it. Programs that still declare the index stop maintaining it, and their queries of it fail
// with ErrNotBuilt until one of them calls Prepare or Build. If it is unique, they enforce that by reading the table.
//
// If DropIndex is interrupted, call it again. DropIndex fails with kv.ErrNotFound if
// the store has no record of the index. That record is created the first time a program that declares
// the index puts a row or calls Build.
func (t *Table[K, V]) DropIndex(ctx context.Context, db model.DB, name string) error {
	return t.core.dropIndex(ctx, db, name)
}

func (t *core) dropIndex(ctx context.Context, db model.DB, name string) error {
	dropped, err := t.drop(ctx, db, func(index string, _ indexRecord) bool { return isVersionOf(index, name) })
	if err == nil && dropped == 0 {
		err = fmt.Errorf("table %s: the store has no index %.256q: %w", t.name, name, model.ErrNotFound)
	}
	return err
}

// drop removes the selected indexes, and returns their number.
func (t *core) drop(ctx context.Context, db model.DB, selected func(string, indexRecord) bool) (int, error) {
	var generations map[string]uint64
	err := maintain(ctx, db, func(tx *txn.Tx) error {
		generations = map[string]uint64{}
		c, err := t.readAnyCatalog(inTx{tx})
		for name, r := range c.Indexes {
			if !selected(name, r) {
				continue
			}
			generations[name] = r.Generation
			if !isUnwanted(r) {
				c = c.With(name, unwanted(r))
				t.writeCatalog(tx, c)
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
func (t *core) purge(ctx context.Context, db model.DB, index string, last uint64) error {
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
func (t *core) unlistDropped(ctx context.Context, db model.DB) error {
	prefix := tablecatalog.CompactReferences(t.name)
	var next []byte
	return inBatches(ctx, db, 0, func(tx *txn.Tx, limit *batchLimit) (more bool, _ error) {
		c, err := t.readAnyCatalog(inTx{tx})
		if err != nil {
			return false, err
		}
		var passed []byte
		var changed []model.Item
		var keys [][]byte
		for reference, err := range each(inTx{tx}.untracked(), startingAt(prefix, next, limit.size)) {
			if err != nil {
				return false, err
			}
			passed = reference.Key[len(prefix):]
			limit.add(len(reference.Value))
			if rest := c.WithoutDropped(reference.Value); len(rest) < len(reference.Value) {
				reference.Value = rest
				changed = append(changed, reference)
				keys = append(keys, reference.Key)
			}
			if limit.reached() {
				break
			}
		}
		// A put that changes a reference removes the dropped indexes too, so a row can cause only one conflict.
		tx.Prefetch(keys...)
		for _, reference := range changed {
			if _, _, err := (inTx{tx}).get(reference.Key); err != nil {
				return false, err
			}
			shrinkReference(tx, reference.Key, reference.Value, reference.Lease)
		}
		tx.OnCommit(func(model.Revision) { next = successor(passed) })
		return limit.reached(), nil
	})
}

// deleteGenerations deletes an index's own keys, up to a generation. With keepLast it leaves the last key of each
// generation, and reports whether there is one.
func (t *core) deleteGenerations(
	ctx context.Context, db model.DB, index string, last uint64, keepLast bool,
) (kept bool, _ error) {
	var generation uint64
	err := inBatches(ctx, db, purgeKeys, func(tx *txn.Tx, limit *batchLimit) (bool, error) {
		c, err := t.readAnyCatalog(inTx{tx})
		if err != nil {
			return false, err
		}
		for g := generation; g <= last; g++ {
			r := c.Indexes[index]
			if r.Uses(g) {
				continue
			}
			layout := t.indexKeys(index, indexRecord{Generation: g})
			prefix := layout.Prefix
			keys, more, err := limit.list(inTx{tx}.untracked(), prefix, nil)
			if err != nil {
				return false, err
			}
			if len(keys) == 0 {
				continue
			}
			from := join(prefix, keys[0])
			to := join(prefix, keys[len(keys)-1])
			if keepLast && !more && !bytes.Equal(to, layout.Guard()) {
				kept = true
			} else {
				to = successor(to)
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
	if start := max(string(from), string(successor(kept))); start < string(to) {
		tx.DeleteRange([]byte(start), to)
	}
}
