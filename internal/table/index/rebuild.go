package index

import (
	"bytes"
	"context"
	"errors"
	"hash/maphash"
	"maps"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/table/rows"
	"github.com/ledgerkv/ledgerkv/internal/table/schema"
	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// rowsPerPass limits the memory of the search for duplicates, which reads a larger table several times.
const rowsPerPass = 250_000

// Rebuild makes an index match its declaration and the table's rows. It changes nothing if a row can't be indexed.
func (t *Table) Rebuild(ctx context.Context, db model.DB, x *schema.Index) error {
	b := builder{table: t, index: x, db: db}
	return b.rebuild(ctx)
}

func (b *builder) rebuild(ctx context.Context) error {
	t := b.table
	c, err := t.schema.ReadCatalog(source.Latest(ctx, b.db))
	if err != nil {
		return err
	}
	r := c.Indexes[b.index.Name]
	b.record = r
	if r.Built() {
		if err := b.rehearse(ctx, r); err != nil {
			return err
		}
	}
	if r.Built() && r.Definition == b.index.Definition {
		err = b.markWrongRows(ctx)
	} else {
		_, err = t.dropSelected(ctx, b.db, func(index string, r tablecatalog.Index) bool {
			return index == b.index.Name && !r.Dropped()
		})
	}
	if err != nil {
		return err
	}
	return b.build(ctx)
}

// forgetComparisons makes every build compare the index again, because its entries now follow this one's function.
func (b *builder) forgetComparisons(ctx context.Context) error {
	return source.Maintain(ctx, b.db, func(tx *txn.Tx) error {
		_, found, err := source.In(tx).Get(b.keys().Compared())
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
	return source.InBatches(ctx, b.db, 0, func(tx *txn.Tx, limit *source.BatchLimit) (bool, error) {
		keys, more, err := limit.List(source.In(tx).Untracked(), prefix, next)
		if err == nil && source.Prefetches(tx) {
			prefetch(tx, keys)
		}
		for i := 0; i < len(keys) && err == nil; i++ {
			err = visit(tx, keys[i])
		}
		if len(keys) > 0 {
			tx.OnCommit(func(model.Revision) { next = source.Successor(keys[len(keys)-1]) })
		}
		return more, err
	})
}

// rehearse fails if a row can't be indexed. It writes nothing.
func (b *builder) rehearse(ctx context.Context, r tablecatalog.Index) error {
	t := b.table
	passes := uint64(1)
	if b.index.Unique {
		rows, err := source.Latest(ctx, b.db).Count(source.StartingAt(t.schema.Rows, nil, 0))
		if err != nil {
			return err
		}
		passes += uint64(rows / rowsPerPass)
	}
	seed := maphash.MakeSeed()
	for pass := range passes {
		holders := map[uint64][]byte{}
		err := b.forEach(ctx, t.schema.Rows, b.prefetchRows, func(tx *txn.Tx, rowKey []byte) error {
			from := source.In(tx).Untracked()
			row, found, err := t.rows.Get(from, source.Join(t.schema.Rows, rowKey))
			if !found {
				return err
			}
			values, err := t.schema.ValuesOfRow(b.index, row)
			for i := 0; i < len(values) && b.index.Unique && err == nil; i++ {
				hash := maphash.String(seed, values[i])
				if holder, seen := holders[hash]; seen {
					// The row may have changed since its batch. An error fails the transaction.
					if other, found, _ := from.Get(holder); found {
						err = t.rows.CheckRow(from, b.index, rowKey, values, other)
					}
				}
				if hash%passes == pass {
					holders[hash] = source.Join(t.schema.Rows, rowKey)
				}
			}
			return errors.Join(err, t.schema.CheckSize(b.index.Name, t.schema.Layout(b.index.Name, r), rowKey, values))
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// markWrongRows marks the rows whose entries are wrong as unindexed, and deletes the keys that belong to no row.
func (b *builder) markWrongRows(ctx context.Context) error {
	if err := b.forEach(ctx, b.table.schema.Rows, b.prefetchEntriesOfRows, b.markIfWrong); err != nil {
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
	key := source.Join(keys.References(), name)
	_, found, err := source.In(tx).Get(source.Join(b.table.schema.Rows, keys.RowOfReference(key)))
	if found || err != nil {
		return err
	}
	reference, _, err := source.In(tx).Get(key)
	rows.ShrinkReference(tx, key, keys.Others(reference.Value), reference.Lease)
	return err
}

// deleteIfUnlisted deletes an entry that the reference of its row doesn't list.
func (b *builder) deleteIfUnlisted(tx *txn.Tx, name []byte) error {
	// If the table was dropped meanwhile, the entry may belong to its successor, in another layout.
	if _, _, err := b.readRecord(tx); err != nil {
		return err
	}
	keys := b.keys()
	entry, found, err := source.In(tx).Get(source.Join(keys.Entries(), name))
	if !found {
		return err
	}
	value, rowKey := keys.Split(entry)
	reference, _, err := source.In(tx).Get(keys.ReferenceKey(rowKey))
	listed, _ := keys.Listed(reference)
	expected, _ := keys.Entry(string(value), rowKey, listed.IsSecond(string(value)))
	if !slices.Contains(listed.Values, string(value)) || !bytes.Equal(entry.Key, expected) {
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
	row, found, err := source.In(tx).Get(source.Join(t.schema.Rows, rowKey))
	if !found {
		return err
	}
	if _, err := t.verifyRow(source.In(tx).Untracked(), b.index, r, row); !errors.Is(err, schema.ErrIndexMismatch) {
		return err
	}
	change, err := t.rows.PlanEntries(tx, b.index.Name, r, rowKey, nil)
	if err != nil {
		return err
	}
	// A wrong reference may list a unique entry that leads to another row.
	own, err := ownEntries(source.In(tx), change.Keys, rowKey, change.Old)
	if err != nil {
		return err
	}
	change.Old.Values = slices.Sorted(maps.Keys(own))
	return t.rows.MarkUnindexed(tx, change, row.Lease)
}
