package table

import (
	"bytes"
	"context"
	"errors"
	"hash/maphash"
	"maps"
	"slices"

	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// rowsPerPass limits the memory of the search for duplicates, which reads a larger table several times.
const rowsPerPass = 250_000

// Rebuild makes the index match this program's declaration and the table's rows. It first checks that
// every row can be indexed, and changes nothing otherwise. It then repairs the entries in place, so the
// index serves queries throughout. If Rebuild is interrupted, call it again.
//
// All programs must have the same declaration. If that has another type or uniqueness than the stored
// index, Rebuild replaces the index, and queries fail with ErrNotBuilt meanwhile. To change an index in
// a rolling deployment, use [Secondary.Version] instead.
func (x *Secondary[I, K, V]) Rebuild(ctx context.Context, db model.DB) error {
	b := builder{table: x.table, index: x.index, db: db}
	return b.rebuild(ctx)
}

func (b *builder) rebuild(ctx context.Context) error {
	t := b.table
	c, err := t.readCatalog(&snapshot{ctx: ctx, db: b.db})
	if err != nil {
		return err
	}
	r := c.Indexes[b.index.name]
	b.record = r
	if r.Built() {
		if err := b.rehearse(ctx, r); err != nil {
			return err
		}
	}
	if r.Built() && r.Definition == b.index.Definition {
		err = b.markWrongRows(ctx)
	} else {
		_, err = t.drop(ctx, b.db, func(index string, r indexRecord) bool {
			return index == b.index.name && !isDropped(r)
		})
	}
	if err != nil {
		return err
	}
	return b.build(ctx)
}

// forgetComparisons makes every build compare the index again, because its entries now follow this one's function.
func (b *builder) forgetComparisons(ctx context.Context) error {
	return maintain(ctx, b.db, func(tx *txn.Tx) error {
		_, found, err := inTx{tx}.get(b.keys().Compared())
		if found {
			tx.Delete(b.keys().Compared())
		}
		return err
	})
}

// forEach calls visit with each key under prefix, without the prefix, in batches that may be repeated. On a
// client, prefetch first reads ahead for the keys of a batch.
func (b *builder) forEach(
	ctx context.Context, prefix string,
	prefetch func(tx *txn.Tx, keys [][]byte), visit func(tx *txn.Tx, key []byte) error,
) error {
	var next []byte
	return inBatches(ctx, b.db, 0, func(tx *txn.Tx, limit *batchLimit) (bool, error) {
		keys, more, err := limit.list(inTx{tx}.untracked(), prefix, next)
		if err == nil && prefetches(tx) {
			prefetch(tx, keys)
		}
		for i := 0; i < len(keys) && err == nil; i++ {
			err = visit(tx, keys[i])
		}
		if len(keys) > 0 {
			tx.OnCommit(func(model.Revision) { next = successor(keys[len(keys)-1]) })
		}
		return more, err
	})
}

// rehearse fails if a row can't be indexed. It writes nothing.
func (b *builder) rehearse(ctx context.Context, r indexRecord) error {
	t := b.table
	passes := uint64(1)
	if b.index.Unique {
		rows, err := (&snapshot{ctx: ctx, db: b.db}).count(startingAt(t.rows, nil, 0))
		if err != nil {
			return err
		}
		passes += uint64(rows / rowsPerPass)
	}
	seed := maphash.MakeSeed()
	for pass := range passes {
		holders := map[uint64][]byte{}
		err := b.forEach(ctx, t.rows, b.prefetchRows, func(tx *txn.Tx, rowKey []byte) error {
			from := inTx{tx}.untracked()
			row, found, err := t.getRow(from, join(t.rows, rowKey))
			if !found {
				return err
			}
			values, err := t.valuesOfRow(b.index, row)
			for i := 0; i < len(values) && b.index.Unique && err == nil; i++ {
				hash := maphash.String(seed, values[i])
				if holder, seen := holders[hash]; seen {
					// The row may have changed since its batch. An error fails the transaction.
					if other, found, _ := from.get(holder); found {
						err = t.checkRow(from, b.index, rowKey, values, other)
					}
				}
				if hash%passes == pass {
					holders[hash] = join(t.rows, rowKey)
				}
			}
			return errors.Join(err, t.checkSize(b.index.name, t.indexKeys(b.index.name, r), rowKey, values))
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// markWrongRows makes the rows pending whose entries are wrong, and deletes the keys that belong to no row.
func (b *builder) markWrongRows(ctx context.Context) error {
	if err := b.forEach(ctx, b.table.rows, b.prefetchEntriesOfRows, b.markIfWrong); err != nil {
		return err
	}
	if err := b.forgetComparisons(ctx); err != nil {
		return err
	}
	if err := b.forEach(ctx, b.keys().References(), b.prefetchRowsOfReferences, b.unlistIfMissing); err != nil {
		return err
	}
	return b.forEach(ctx, b.keys().Entries(), b.prefetchReferencesOfEntries, b.deleteIfUnlisted)
}

// unlistIfMissing removes the index from a reference that has no row.
func (b *builder) unlistIfMissing(tx *txn.Tx, name []byte) error {
	if _, _, err := b.readRecord(tx); err != nil {
		return err
	}
	keys := b.keys()
	key := join(keys.References(), name)
	_, found, err := inTx{tx}.get(join(b.table.rows, keys.RowOfReference(key)))
	if found || err != nil {
		return err
	}
	reference, _, err := inTx{tx}.get(key)
	shrinkReference(tx, key, keys.Others(reference.Value), reference.Lease)
	return err
}

// deleteIfUnlisted deletes an entry that the reference of its row doesn't list.
func (b *builder) deleteIfUnlisted(tx *txn.Tx, name []byte) error {
	// If the table was dropped meanwhile, the entry may belong to its successor, in another layout.
	if _, _, err := b.readRecord(tx); err != nil {
		return err
	}
	keys := b.keys()
	entry, found, err := inTx{tx}.get(join(keys.Entries(), name))
	if !found {
		return err
	}
	value, rowKey := keys.Split(entry)
	reference, _, err := inTx{tx}.get(keys.ReferenceKey(rowKey))
	listed, _ := keys.Listed(reference)
	expected, _ := keys.Entry(string(value), rowKey, listed.IsSecond(string(value)))
	if !contains(listed.Values, string(value)) || !bytes.Equal(entry.Key, expected) {
		tx.Delete(entry.Key)
	}
	return err
}

func (b *builder) markIfWrong(tx *txn.Tx, rowKey []byte) error {
	t := b.table
	_, r, err := b.readRecord(tx)
	if err != nil {
		return err
	}
	row, found, err := inTx{tx}.get(join(t.rows, rowKey))
	if !found {
		return err
	}
	if _, err := t.verifyRow(inTx{tx}.untracked(), b.index, r, row); !errors.Is(err, ErrIndexMismatch) {
		return err
	}
	change, err := t.planEntries(tx, b.index.name, r, rowKey, nil)
	if err != nil {
		return err
	}
	// A wrong reference may list a unique entry that leads to another row.
	own, err := ownEntries(inTx{tx}, change.keys, rowKey, change.old)
	if err != nil {
		return err
	}
	change.old.Values = slices.Sorted(maps.Keys(own))
	return t.markPending(tx, change, row.Lease)
}
