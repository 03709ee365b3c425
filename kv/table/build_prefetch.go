package table

import "github.com/ledgerkv/ledgerkv/kv/txn"

// prefetch reads ahead for indexing rows.
func (b *builder) prefetch(tx *txn.Tx, c catalog, rowKeys [][]byte) {
	if !prefetches(tx) {
		return
	}
	plan := readPlan{keys: b.table.storeKeys(rowKeys)}
	for name, r := range c.Indexes {
		if !r.Maintained() {
			continue
		}
		keys := b.table.indexKeys(name, r)
		for _, rowKey := range rowKeys {
			plan.keys = append(plan.keys, keys.ReferenceKey(rowKey))
		}
	}
	plan.fetch(tx)
	if !b.index.Unique {
		return
	}
	var holders readPlan
	for _, rowKey := range rowKeys {
		if row := peek(tx, join(b.table.rows, rowKey)); row.Key != nil {
			values, _ := b.table.valuesOfRow(b.index, row) // indexRow reports an error.
			holders.addLookups(b.keys(), values)
			b.table.planExpiry(&holders, row)
		}
	}
	holders.fetch(tx)
}

// prefetchRows reads ahead for a rehearsal.
func (b *builder) prefetchRows(tx *txn.Tx, rowKeys [][]byte) {
	storeKeys := b.table.storeKeys(rowKeys)
	tx.Prefetch(storeKeys...)
	var deadlines readPlan
	for _, storeKey := range storeKeys {
		b.table.planExpiry(&deadlines, peek(tx, storeKey))
	}
	deadlines.fetch(tx)
}

// prefetchEntriesOfRows reads ahead for markIfWrong.
func (b *builder) prefetchEntriesOfRows(tx *txn.Tx, rowKeys [][]byte) {
	if _, _, err := b.readRecord(tx); err != nil { // The keys may be those of a successor, in another layout.
		return
	}
	keys := b.keys()
	plan := readPlan{keys: b.table.storeKeys(rowKeys)}
	for _, rowKey := range rowKeys {
		plan.keys = append(plan.keys, keys.ReferenceKey(rowKey))
	}
	plan.fetch(tx)
	var entries readPlan
	for _, rowKey := range rowKeys {
		entries.keys = append(entries.keys, verifiedKeys(keys, rowKey, peek(tx, keys.ReferenceKey(rowKey)))...)
	}
	entries.fetch(tx)
}

// prefetchRowsOfReferences reads ahead for unlistIfMissing.
func (b *builder) prefetchRowsOfReferences(tx *txn.Tx, names [][]byte) {
	if _, _, err := b.readRecord(tx); err != nil {
		return
	}
	keys := b.keys()
	var plan readPlan
	for _, name := range names {
		plan.keys = append(plan.keys, join(b.table.rows, keys.RowOfReference(join(keys.References(), name))))
	}
	plan.fetch(tx)
}

// prefetchReferencesOfEntries reads ahead for deleteIfUnlisted.
func (b *builder) prefetchReferencesOfEntries(tx *txn.Tx, names [][]byte) {
	if _, _, err := b.readRecord(tx); err != nil {
		return
	}
	keys := b.keys()
	var entries, references readPlan
	for _, name := range names {
		entries.keys = append(entries.keys, join(keys.Entries(), name))
	}
	entries.fetch(tx)
	for _, key := range entries.keys {
		if entry := peek(tx, key); entry.Key != nil {
			_, rowKey := keys.Split(entry)
			references.keys = append(references.keys, keys.ReferenceKey(rowKey))
		}
	}
	references.fetch(tx)
}
