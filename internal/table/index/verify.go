package index

import (
	"bytes"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/txscope"
	"github.com/ledgerkv/ledgerkv/internal/table/schema"
	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// VerifyRows is verifyRow for several rows. It returns the number of their entries.
func (t *Table) VerifyRows(
	from source.Source, x *schema.Index, r tablecatalog.Index, rows []model.Item,
) (entries int, err error) {
	if _, db := from.Store(); !txscope.IsEmbedded(db) {
		if from, err = t.readAheadOf(from, t.schema.Layout(x.Name, r), rows); err != nil {
			return 0, err
		}
	}
	for _, row := range rows {
		values, err := t.verifyRow(from, x, r, row)
		if err != nil {
			return 0, err
		}
		entries += len(values)
	}
	return entries, nil
}

// readAheadOf returns a source that has what verifyRow reads for these rows. It takes two requests: one for their
// references, and one for the entries or marks to which those lead.
func (t *Table) readAheadOf(from source.Source, keys tablecatalog.Layout, rows []model.Item) (source.Source, error) {
	ahead := readAhead{Source: from, items: map[string]model.Item{}}
	references := make([][]byte, len(rows))
	for i, row := range rows {
		references[i] = keys.ReferenceKey(t.schema.RowKey(row.Key))
	}
	if err := ahead.fetch(references); err != nil {
		return nil, err
	}
	var next [][]byte
	for i, row := range rows {
		reference, fetched := ahead.items[string(references[i])]
		if !fetched || len(next) >= maxAheadKeys {
			break
		}
		next = append(next, verifiedKeys(keys, t.schema.RowKey(row.Key), reference)...)
	}
	return ahead, ahead.fetch(next)
}

// verifiedKeys returns the keys that verifyRow reads after a row's reference.
func verifiedKeys(keys tablecatalog.Layout, rowKey []byte, reference model.Item) [][]byte {
	if listed, indexed := keys.Listed(reference); indexed {
		return entryKeys(keys, rowKey, listed)
	}
	return [][]byte{source.Join(keys.Marks(), rowKey)}
}

// maxAheadKeys limits the keys that a readAhead fetches at a time.
const maxAheadKeys = 4096

// readAhead is a source that has read some keys already.
type readAhead struct {
	source.Source
	// items has a zero item for a key that is missing.
	items map[string]model.Item
}

// fetch reads as many of the first keys as fit in one request.
func (s readAhead) fetch(keys [][]byte) error {
	// verifyRow reports a row whose keys are too long.
	keys = slices.DeleteFunc(slices.Clone(keys), func(key []byte) bool { return model.ValidateKey(key) != nil })
	if len(keys) == 0 {
		return nil
	}
	items, err := source.GetLeading(s.Source, keys[:min(len(keys), maxAheadKeys)])
	for i, item := range items {
		s.items[string(keys[i])] = item
	}
	return err
}

func (s readAhead) Get(key []byte) (model.Item, bool, error) {
	if item, fetched := s.items[string(key)]; fetched {
		return item, item.Key != nil, nil
	}
	return s.Source.Get(key)
}

func (s readAhead) GetAll(keys [][]byte) ([]model.Item, error) {
	items := make([]model.Item, len(keys))
	for i, key := range keys {
		item, fetched := s.items[string(key)]
		if !fetched {
			return s.Source.GetAll(keys)
		}
		items[i] = item
	}
	return items, nil
}

// verifyRow checks that a row has its reference and its entries, or is marked as unindexed. It returns the values
// of the entries.
func (t *Table) verifyRow(from source.Source, x *schema.Index, r tablecatalog.Index, row model.Item) ([]string, error) {
	rowKey := t.schema.RowKey(row.Key)
	values, err := t.schema.ValuesOfRow(x, row)
	if err == nil {
		err = t.schema.CheckSize(x.Name, t.schema.Layout(x.Name, r), rowKey, values)
	}
	if err != nil {
		return nil, err
	}
	keys := t.schema.Layout(x.Name, r)
	reference, _, err := from.Get(keys.ReferenceKey(rowKey))
	if err != nil {
		return nil, err
	}
	listed, indexed := keys.Listed(reference)
	if !indexed && r.Lagging {
		if _, unindexed, err := from.Get(source.Join(keys.Marks(), rowKey)); unindexed || err != nil {
			return nil, err
		}
	}
	if !indexed || reference.Lease != row.Lease || !slices.Equal(listed.Values, values) {
		return nil, t.schema.MismatchError(x, row.Key)
	}
	entries, err := ownEntries(from, keys, rowKey, listed)
	if err != nil {
		return nil, err
	}
	for _, value := range values {
		if lease, found := entries[value]; !found || lease != row.Lease {
			return nil, t.schema.MismatchError(x, row.Key)
		}
	}
	return values, nil
}

// ownEntries returns the leases of the listed entries that exist and lead to the row, by value.
func ownEntries(
	from source.Source, keys tablecatalog.Layout, rowKey []byte, listed tablecatalog.Listing,
) (map[string]model.LeaseID, error) {
	if len(listed.Values) == 0 {
		return nil, nil
	}
	entries, err := from.GetAll(entryKeys(keys, rowKey, listed))
	leases := map[string]model.LeaseID{}
	for i, entry := range entries {
		if entry.Key == nil {
			continue
		}
		if _, holder := keys.Split(entry); bytes.Equal(holder, rowKey) {
			leases[listed.Values[i]] = entry.Lease
		}
	}
	return leases, err
}

// entryKeys returns the keys of a row's listed entries.
func entryKeys(keys tablecatalog.Layout, rowKey []byte, listed tablecatalog.Listing) [][]byte {
	entries := make([][]byte, len(listed.Values))
	for i, value := range listed.Values {
		entries[i], _ = keys.Entry(value, rowKey, listed.IsSecond(value))
	}
	return entries
}
