package query

import (
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/txscope"
	"github.com/ledgerkv/ledgerkv/internal/table/schema"
	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// locate returns the selected keys.
func (q *Selection) locate(from source.Source) (*view, error) {
	v := new(view)
	return v, q.locateIn(v, from)
}

// locateIn is locate for a view that is zero, except perhaps for its memory.
func (q *Selection) locateIn(v *view, from source.Source) error {
	expected := len(q.table.owed.ExpectedAt(from))
	err := q.openView(v, from)
	if err == nil {
		err = q.table.rows.CheckEncodingAt(from, 0)
	}
	if err == nil && len(q.table.owed.ExpectedAt(from)) > expected { // This is the first look at the table.
		_, err = q.table.migrate.UnmigratedRows(from, false)
	}
	return err
}

func (q *Selection) openView(v *view, from source.Source) error {
	q, err := q.resolved()
	if err != nil {
		return err
	}
	unmigrated, err := q.table.migrate.UnmigratedRows(from, q.index != nil)
	if err != nil {
		return err
	}
	if q.index == nil {
		q.selectStored(v, tablecatalog.Layout{}, false)
		q.useUnmigrated(v, unmigrated)
		return nil
	}
	restarts := from.Restarts()
	r, err := q.table.openIndex(from, q.index)
	if err != nil {
		return err
	}
	// The unmigrated rows are of another revision.
	if from.Restarts() != restarts && len(q.table.owed.ExpectedAt(from)) > 0 {
		return q.openView(v, from)
	}
	// A client keeps the range, with which a transaction prefetches the row.
	_, db := from.Store()
	q.selectStored(v, q.table.schema.Layout(q.index.Name, r), v.memory != nil || txscope.IsEmbedded(db))
	q.useUnmigrated(v, unmigrated)
	err = q.table.addUnindexed(from, q.index, r, v)
	if err == nil && v.partial {
		err = q.table.schema.CheckOmitted(from, v.unreadable)
		v.unreadable = nil // Such a row has no index value, and must not fail the queries for other rows.
	}
	return err
}

// selectStored makes a view have the selected rows, or the selected entries of an index with a layout. With mayGet, it
// reads the one entry of a unique value by its key.
func (q *Selection) selectStored(v *view, layout tablecatalog.Layout, mayGet bool) {
	if q.index == nil {
		q.setBounds(v, q.table.schema.Rows)
		return
	}
	v.layout = layout
	q.setBounds(v, layout.Entries())
	if mayGet && q.value != "" && layout.OneKeyPerValue() {
		v.setOnly(q.value)
	}
}

// entriesOf returns the selected entries of an index.
func (q *Selection) entriesOf(keys tablecatalog.Layout) *view {
	v := &view{layout: keys}
	q.setBounds(v, keys.Entries())
	return v
}

// setBounds makes a view have the selected keys among those with a prefix.
func (q *Selection) setBounds(v *view, prefix string) {
	from, to := q.from, q.to
	if q.after != "" && q.reverse {
		to = min(to, q.after)
	} else if q.after != "" {
		from = max(from, q.after+"\x00")
	}
	v.offset = len(prefix) - len(lowest)
	v.From = source.Bound(append(append(v.memory.take(v.offset+len(from)), prefix[:v.offset]...), from...))
	v.To = source.Bound(append(append(v.memory.take(v.offset+len(to)), prefix[:v.offset]...), to...))
	v.Reverse = q.reverse
}

// storeKeysOf returns the keys of the rows to which selected keys belong. They share one allocation.
func (q *Selection) storeKeysOf(v *view, items []model.Item) [][]byte {
	return q.appendStoreKeys(make([][]byte, 0, len(items)), new([]byte), v, items)
}

// appendStoreKeys appends the result of storeKeysOf to keys. It reuses or replaces *memory.
func (q *Selection) appendStoreKeys(keys [][]byte, memory *[]byte, v *view, items []model.Item) [][]byte {
	spare := (*memory)[:0]
	for i := range items {
		if q.index == nil {
			keys = append(keys, items[i].Key)
			continue
		}
		_, rowKey := q.index.Keys.Split(items[i].Key[v.offset+len(lowest):])
		if size := len(q.table.schema.Rows) + len(rowKey); size > cap(spare) {
			spare = make([]byte, 0, size*len(items))
			*memory = spare
		}
		key := append(append(spare, q.table.schema.Rows...), rowKey...)
		keys = append(keys, slices.Clip(key))
		spare = key[len(key):]
	}
	return keys
}

// openIndex returns the record of an index that can be queried.
func (t *Table) openIndex(from source.Source, x *schema.Index) (tablecatalog.Index, error) {
	c, err := t.schema.ReadCatalog(from)
	if err == nil {
		err = t.rows.CheckWholeSchema(from)
	}
	if err != nil {
		return tablecatalog.Index{}, err
	}
	r, recorded := c.Indexes[x.Name]
	if err := t.schema.CheckDefinition(x, r); err != nil {
		return r, err
	}
	if r.Built() { // This comes first, because a changed function must not index the unindexed rows.
		if err := t.compare.Check(from.Untracked(), x, r); err != nil {
			return r, err
		}
	}
	restarted, err := t.index.Refresh(from, x, r)
	switch {
	case err != nil:
		return r, err
	case restarted:
		return t.openIndex(from, x)
	case r.Built():
		return r, nil
	case !recorded:
		// The first write of a new table records its indexes. Until then, generation 0 has no entries.
		if empty, err := source.IsEmpty(from, t.schema.Rows); empty || err != nil {
			return r, err
		}
		// Another goroutine of the transaction may have made that write since the catalog was read.
		if c, err := t.schema.ReadCatalog(from); err == nil && c.Indexes[x.Name].Maintained() {
			return t.openIndex(from, x)
		}
	}
	if err := t.prepare.AwaitIndex(from, x, r); err != nil {
		return r, err
	}
	return t.openIndex(from, x)
}
