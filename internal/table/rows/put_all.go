package rows

import (
	"iter"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/api/txscope"
	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// EncodedRow is a row as the store holds it, and the options of its put.
type EncodedRow struct {
	StoreKey, Data []byte
	Options        PutOptions
}

// PutAll puts rows up to the first error, and reads ahead for as many as a transaction can write.
func (t *Table) PutAll(tx *txn.Tx, rows iter.Seq2[EncodedRow, error]) error {
	if err := tx.Err(); err != nil {
		return err
	}
	var waiting []EncodedRow
	full := txscope.EntryLimit(tx.Internal().DB)
	size := 0
	for row, err := range rows {
		if err != nil {
			return err
		}
		waiting = append(waiting, row)
		size += len(row.StoreKey) + len(row.Data)
		if size <= full && len(waiting) <= kvlimit.MaxOps {
			continue
		}
		// Only the transaction can tell whether it is too large, because rows may replace each other.
		if _, err := t.PutRows(tx, waiting); err != nil {
			return err
		}
		waiting = nil
		size = 0
	}
	_, err := t.PutRows(tx, waiting)
	return err
}

// PutRows puts rows up to the first that is refused, and returns their number.
// They are one write to the table, so the transaction's other goroutines wait for all of them.
func (t *Table) PutRows(tx *txn.Tx, rows []EncodedRow) (stored int, _ error) {
	if len(rows) == 0 {
		return 0, tx.Err()
	}
	err := tx.Internal().Write(t.schema.Name, func() error {
		if err := t.prefetchPuts(tx, rows); err != nil {
			return err
		}
		var shared registration
		for _, row := range rows {
			if err := t.putSharing(tx, &shared, row); err != nil {
				return err
			}
			stored++
		}
		return tx.Err()
	})
	return stored, err
}

// registration is what putEncoded derives from the catalog. The zero value is not known yet.
type registration struct {
	known       bool
	catalog     tablecatalog.Catalog
	lacksFields bool
}

// putSharing is putEncoded for one of many rows, which register only once if they can.
func (t *Table) putSharing(tx *txn.Tx, shared *registration, row EncodedRow) (err error) {
	opts := putRequest{PutOptions: row.Options}
	if !t.registersAlike(tx) {
		return t.putEncoded(tx, row.StoreKey, row.Data, opts)
	}
	if !shared.known {
		c, err := t.registerPut(tx)
		if err != nil {
			return err
		}
		*shared = registration{known: true, catalog: c, lacksFields: t.schema.LacksFields(c)}
	}
	if shared.lacksFields || source.HasUnknown(tx, row.StoreKey) {
		if row.Data, err = t.withStoredFields(tx, shared.catalog, row.StoreKey, row.Data); err != nil {
			return err
		}
	}
	return t.putAdmitted(tx, shared.catalog, row.StoreKey, row.Data, opts)
}

// registersAlike reports whether registerPut would return the same as for the transaction's previous put.
func (t *Table) registersAlike(tx *txn.Tx) bool {
	switch attempt := tx.Internal(); {
	case attempt.ReadOnly, tx.Err() != nil:
		return false
	case len(t.schema.Migrations()) > 0:
		return false // Whether one is due also depends on the rows, and a row may be unconvertible.
	default:
		return !attempt.Buffer.Wrote(t.schema.CatalogKey) // Any put may write it, and so may its callbacks.
	}
}
