package index

import (
	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// prefetch reads ahead for indexing rows.
func (b *builder) prefetch(tx *txn.Tx, c tablecatalog.Catalog, rowKeys [][]byte) {
	if !source.Prefetches(tx) {
		return
	}
	plan := source.ReadPlan{Keys: b.table.schema.StoreKeys(rowKeys)}
	for name, r := range c.Indexes {
		if !r.Maintained() {
			continue
		}
		keys := b.table.schema.Layout(name, r)
		for _, rowKey := range rowKeys {
			plan.Keys = append(plan.Keys, keys.ReferenceKey(rowKey))
		}
	}
	plan.Fetch(tx)
	if !b.index.Unique {
		return
	}
	var holders source.ReadPlan
	for _, rowKey := range rowKeys {
		if row := source.Peek(tx, source.Join(b.table.schema.Rows, rowKey)); row.Key != nil {
			values, _ := b.table.schema.ValuesOfRow(b.index, row) // indexRow reports an error.
			holders.AddLookups(b.keys(), values)
			b.table.rows.PlanExpiry(&holders, row)
		}
	}
	holders.Fetch(tx)
}

// prefetchRows reads ahead for a rehearsal.
func (b *builder) prefetchRows(tx *txn.Tx, rowKeys [][]byte) {
	storeKeys := b.table.schema.StoreKeys(rowKeys)
	tx.Prefetch(storeKeys...)
	var deadlines source.ReadPlan
	for _, storeKey := range storeKeys {
		b.table.rows.PlanExpiry(&deadlines, source.Peek(tx, storeKey))
	}
	deadlines.Fetch(tx)
}

// prefetchEntriesOfRows reads ahead for markIfWrong.
func (b *builder) prefetchEntriesOfRows(tx *txn.Tx, rowKeys [][]byte) {
	if _, _, err := b.readRecord(tx); err != nil { // The keys may be those of a successor, in another layout.
		return
	}
	keys := b.keys()
	plan := source.ReadPlan{Keys: b.table.schema.StoreKeys(rowKeys)}
	for _, rowKey := range rowKeys {
		plan.Keys = append(plan.Keys, keys.ReferenceKey(rowKey))
	}
	plan.Fetch(tx)
	var entries source.ReadPlan
	for _, rowKey := range rowKeys {
		entries.Keys = append(entries.Keys, verifiedKeys(keys, rowKey, source.Peek(tx, keys.ReferenceKey(rowKey)))...)
	}
	entries.Fetch(tx)
}

// prefetchRowsOfReferences reads ahead for unlistIfMissing.
func (b *builder) prefetchRowsOfReferences(tx *txn.Tx, names [][]byte) {
	if _, _, err := b.readRecord(tx); err != nil {
		return
	}
	keys := b.keys()
	var plan source.ReadPlan
	for _, name := range names {
		rowKey := keys.RowOfReference(source.Join(keys.References(), name))
		plan.Keys = append(plan.Keys, source.Join(b.table.schema.Rows, rowKey))
	}
	plan.Fetch(tx)
}

// prefetchReferencesOfEntries reads ahead for deleteIfUnlisted.
func (b *builder) prefetchReferencesOfEntries(tx *txn.Tx, names [][]byte) {
	if _, _, err := b.readRecord(tx); err != nil {
		return
	}
	keys := b.keys()
	var entries, references source.ReadPlan
	for _, name := range names {
		entries.Keys = append(entries.Keys, source.Join(keys.Entries(), name))
	}
	entries.Fetch(tx)
	for _, key := range entries.Keys {
		if entry := source.Peek(tx, key); entry.Key != nil {
			_, rowKey := keys.Split(entry)
			references.Keys = append(references.Keys, keys.ReferenceKey(rowKey))
		}
	}
	references.Fetch(tx)
}
