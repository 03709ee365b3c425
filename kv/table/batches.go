package table

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"

	"github.com/ledgerkv/ledgerkv/internal/api/txscope"
	"github.com/ledgerkv/ledgerkv/internal/table/rowcodec"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

const (
	defaultBatchRows = 256
	maxBatchRows     = 4096
	// batchBytes ends a batch of large rows.
	batchBytes = 1 << 20
)

func (t *core) checkBatchRows(rows int) error {
	if rows < 0 || rows > maxBatchRows {
		return t.invalid("BatchRows", fmt.Errorf("expected 0 to %d, found %d", maxBatchRows, rows))
	}
	return nil
}

// maintain is txn.Update for work that may also run inside a user's transaction.
func maintain(ctx context.Context, db model.DB, fn func(*txn.Tx) error) error {
	return txn.Update(txscope.Maintenance(ctx), db, fn)
}

// inBatches runs batch in one transaction after another, until it reports that nothing more remains. The
// size is at most limit, or the default if that is 0. It shrinks if a batch is too large for the store.
func inBatches(
	ctx context.Context, db model.DB, limit int, batch func(tx *txn.Tx, size int) (more bool, err error),
) error {
	limit = cmp.Or(limit, defaultBatchRows)
	for size := limit; ; {
		var more bool
		err := maintain(ctx, db, func(tx *txn.Tx) (err error) {
			more, err = batch(tx, size)
			return err
		})
		switch {
		case errors.Is(err, model.ErrTooLarge) && size > 1:
			size /= 2
		case err != nil || !more:
			return err
		default:
			size = min(size+1+size/8, limit)
		}
	}
}

// progress is the position of a build or a migration.
type progress struct {
	// Next is the lowest encoded row key that has not been scanned.
	Next []byte `msgpack:"next"`
	Rows int    `msgpack:"rows"`
	// Done is set when a migration has completed.
	Done bool `msgpack:"done,omitempty"`
}

var progressCodec = rowcodec.Msgpack(reflect.TypeFor[progress]())

func (p *progress) pass(rowKey []byte) {
	p.Next = successor(rowKey)
	p.Rows++
}

func readProgress(from source, key []byte) (at progress, err error) {
	item, found, err := from.get(key)
	if !found {
		return at, err
	}
	if _, err := progressCodec.Unmarshal(item.Value, &at); err != nil {
		return at, &DecodeError{StoreKey: key, Err: err}
	}
	return at, nil
}

func writeProgress(tx *txn.Tx, key []byte, at progress) {
	data, err := progressCodec.Marshal(&at)
	tx.Fail(err)
	tx.Put(key, data)
}
