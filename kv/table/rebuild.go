package table

import (
	"context"
	"errors"
	"hash/maphash"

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
	b.generation = r.Generation
	if r.Built() {
		if err := b.rehearse(ctx, r); err != nil {
			return err
		}
	}
	if r.Built() && r.Definition == b.index.Definition {
		err = b.markWrongRows(ctx)
	} else {
		_, err = t.drop(ctx, b.db, func(index string, _ indexRecord) bool { return index == b.index.name })
	}
	if err != nil {
		return err
	}
	return b.build(ctx)
}

// forEach calls visit with each key under prefix, without the prefix, in batches that may be repeated.
func (b *builder) forEach(ctx context.Context, prefix string, visit func(tx *txn.Tx, key []byte) error) error {
	var next []byte
	return inBatches(ctx, b.db, 0, func(tx *txn.Tx, limit *batchLimit) (bool, error) {
		keys, more, err := limit.list(inTx{tx}.untracked(), prefix, next)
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
		err := b.forEach(ctx, t.rows, func(tx *txn.Tx, rowKey []byte) error {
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
			return errors.Join(err, t.checkSize(b.index.name, t.indexKeys(b.index.name, r.Generation), rowKey, values))
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// markWrongRows makes the rows pending whose entries are wrong, and deletes the keys that belong to no row.
func (b *builder) markWrongRows(ctx context.Context) error {
	t := b.table
	keys := b.keys()
	err := b.forEach(ctx, t.rows, b.markIfWrong)
	if err != nil {
		return err
	}
	err = b.forEach(ctx, keys.references(), func(tx *txn.Tx, rowKey []byte) error {
		_, found, err := inTx{tx}.get(join(t.rows, rowKey))
		if !found {
			tx.Delete(join(keys.references(), rowKey))
		}
		return err
	})
	if err != nil {
		return err
	}
	return b.forEach(ctx, keys.entries(), func(tx *txn.Tx, entry []byte) error {
		value, rowKey := b.index.split(entry)
		reference, _, err := inTx{tx}.get(join(keys.references(), rowKey))
		if !contains(parseReference(reference.Value), string(value)) {
			tx.Delete(join(keys.entries(), entry))
		}
		return err
	})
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
	return t.markPending(tx, change, row.Lease)
}
