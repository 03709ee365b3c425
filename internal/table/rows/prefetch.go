package rows

import (
	"errors"

	"github.com/ledgerkv/ledgerkv/internal/table/owed"
	"github.com/ledgerkv/ledgerkv/internal/table/schema"
	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// prefetchPuts reads ahead for puts of these rows. REQUIRES: the caller is a write to the table (Attempt.Write).
func (t *Table) prefetchPuts(tx *txn.Tx, rows []EncodedRow) error {
	if !source.Prefetches(tx) {
		return nil
	}
	c, err := t.registerPut(tx)
	if err != nil && !errors.Is(err, owed.ErrUnconverted) { // A put may replace the row that stops a conversion.
		return err
	}
	var plan source.ReadPlan
	for _, row := range rows {
		t.PlanWrite(&plan, c, row.StoreKey, row.Data)
		if row.Options.KeepTTL || row.Options.expires() || tx.Internal().Leased[string(row.StoreKey)] {
			rowKey := t.schema.RowKey(row.StoreKey)
			plan.Keys = append(plan.Keys, row.StoreKey,
				source.Join(t.schema.Deadlines, rowKey), source.Join(t.schema.TTLs, rowKey))
		}
	}
	plan.Fetch(tx)
	return nil
}

// PlanWrite adds what a put or delete of a row reads. data is the new value, or nil if there is none yet.
func (t *Table) PlanWrite(plan *source.ReadPlan, c tablecatalog.Catalog, storeKey, data []byte) {
	rowKey := t.schema.RowKey(storeKey)
	if c.TTL {
		plan.Keys = append(plan.Keys, source.Join(t.schema.TTLs, rowKey))
	}
	if c.Marked() {
		plan.Keys = append(append(plan.Keys, storeKey), t.owed.MarkKeys(storeKey)...)
	}
	unique := false
	for name, r := range c.Indexes {
		if !r.Maintained() {
			continue
		}
		keys := t.schema.Layout(name, r)
		plan.Keys = append(plan.Keys, keys.ReferenceKey(rowKey))
		if x := schema.FindIndex(t.schema.Indexes(), name); x != nil && x.Unique && data != nil {
			unique = true
			values, _ := t.schema.ValuesOfRow(x, model.Item{Key: storeKey, Value: data}) // The put reports an error.
			plan.AddLookups(keys, values)
		}
	}
	keeps := data != nil && t.schema.LacksFields(c)
	if unique || keeps {
		plan.Keys = append(plan.Keys, storeKey)
	}
	if keeps && c.TTL {
		plan.Keys = append(plan.Keys, source.Join(t.schema.Deadlines, rowKey))
	}
}

// PlanExpiry adds what a check of a stored row's deadline reads.
func (t *Table) PlanExpiry(plan *source.ReadPlan, row model.Item) {
	if row.Lease != 0 {
		plan.Keys = append(plan.Keys, source.Join(t.schema.Deadlines, t.schema.RowKey(row.Key)))
	}
}

// prefetchWrite reads ahead for a put or delete of one row.
func (t *Table) prefetchWrite(tx *txn.Tx, c tablecatalog.Catalog, storeKey, data []byte) {
	if source.Prefetches(tx) && !t.prefetchListed(tx, c, storeKey) {
		var plan source.ReadPlan
		t.PlanWrite(&plan, c, storeKey, data)
		plan.Fetch(tx)
	}
}

// PrefetchRows reads ahead for reads and writes of rows. It goes by the last catalog that the table
// has parsed: reading that here would cause conflicts, and fail for a user who may only read rows.
func (t *Table) PrefetchRows(tx *txn.Tx, storeKeys [][]byte) {
	if !source.Prefetches(tx) || len(storeKeys) == 0 {
		return
	}
	_ = t.CheckEncodingAt(source.In(tx), 0) // It parses the catalog on first use. An error is kept in tx.
	var c tablecatalog.Catalog
	if !t.schema.StateAt(source.In(tx)).RowsOnly.Load() {
		c = t.schema.LastCatalog(source.MayBeStale(source.In(tx)))
	}
	var plan source.ReadPlan
	for _, storeKey := range storeKeys {
		plan.Keys = append(plan.Keys, storeKey)
		plan.Keys = append(plan.Keys, t.owed.SettledKeys(source.In(tx), storeKey)...)
		if c.TTL {
			plan.Keys = append(plan.Keys, source.Join(t.schema.Deadlines, t.schema.RowKey(storeKey)))
		}
		if !tx.Internal().ReadOnly {
			t.PlanWrite(&plan, c, storeKey, nil)
		}
	}
	plan.Fetch(tx)
}

// prefetchListed reads ahead for writes of a row's group, and reports whether the row is in one. A new value in a
// unique index is looked up when it is written.
func (t *Table) prefetchListed(tx *txn.Tx, c tablecatalog.Catalog, storeKey []byte) bool {
	rows, grouped := source.TakeListed(tx, storeKey)
	if len(rows) == 0 {
		return grouped
	}
	var plan source.ReadPlan
	for _, row := range rows {
		t.PlanWrite(&plan, c, row.Key, nil)
		plan.Keys = append(plan.Keys, row.Key) // A put may keep its TTL or its fields, and a scan caches nothing.
	}
	plan.Fetch(tx)
	t.prefetchLeasedValues(tx, c, rows)
	return true
}

// prefetchLeasedValues looks up the unique values that rows with a lease have. A put checks those again, because
// another row may take the values of one that has expired.
func (t *Table) prefetchLeasedValues(tx *txn.Tx, c tablecatalog.Catalog, rows []model.Item) {
	var plan source.ReadPlan
	for _, x := range t.schema.Indexes() {
		r := c.Indexes[x.Name]
		if !x.Unique || !r.Maintained() {
			continue
		}
		keys := t.schema.Layout(x.Name, r)
		for _, row := range rows {
			if row.Lease == 0 {
				continue
			}
			listed, _ := keys.Listed(source.Peek(tx, keys.ReferenceKey(t.schema.RowKey(row.Key))))
			plan.AddLookups(keys, listed.Values)
		}
	}
	plan.Fetch(tx)
}
