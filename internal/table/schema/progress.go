package schema

import (
	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// ReadProgress returns the position of a build or a migration, which is zero if the key is missing.
func (t *Table) ReadProgress(from source.Source, key []byte) (at tablecatalog.Progress, err error) {
	item, found, err := from.Get(key)
	if !found {
		return at, err
	}
	return t.ParseProgress(item)
}

// ParseProgress decodes the position of a build or a migration.
func (t *Table) ParseProgress(item model.Item) (tablecatalog.Progress, error) {
	at, err := tablecatalog.ParseProgress(item.Value)
	if err != nil {
		return at, t.Errors.Undecodable(item.Key, nil, err)
	}
	return at, nil
}

// WriteProgress stores the position of a build or a migration. An error fails the transaction.
func WriteProgress(tx *txn.Tx, key []byte, at tablecatalog.Progress) {
	data, err := at.Marshal()
	tx.Fail(err)
	tx.Put(key, data)
}
