package rows

import (
	"iter"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/api/txscope"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// EncodedRow is a row as the store holds it.
type EncodedRow struct {
	StoreKey, Data []byte
}

// PutAll puts rows up to the first error, and reads ahead for as many as a transaction can write.
func (t *Table) PutAll(tx *txn.Tx, rows iter.Seq2[EncodedRow, error], opts PutOptions) error {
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
		if _, err := t.PutRows(tx, waiting, opts); err != nil {
			return err
		}
		waiting = nil
		size = 0
	}
	_, err := t.PutRows(tx, waiting, opts)
	return err
}

// PutRows puts rows up to the first that is refused, and returns their number.
func (t *Table) PutRows(tx *txn.Tx, rows []EncodedRow, opts PutOptions) (int, error) {
	if err := t.prefetchPuts(tx, rows, opts); err != nil {
		return 0, err
	}
	for i, row := range rows {
		put := func() error { return t.putEncoded(tx, row.StoreKey, row.Data, putRequest{PutOptions: opts}) }
		if err := tx.Internal().Write(t.schema.Name, put); err != nil {
			return i, err
		}
	}
	return len(rows), tx.Err()
}
