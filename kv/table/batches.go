package table

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/api/txscope"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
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

// batchLimit ends a batch at a number of rows or at batchBytes, whichever comes first.
type batchLimit struct {
	// size is the number of rows that the batch may have.
	size int
	// rows and bytes count what it has.
	rows, bytes int
}

// add counts a row of this size.
func (l *batchLimit) add(bytes int) {
	l.rows++
	l.bytes += bytes
}

func (l *batchLimit) reached() bool { return l.rows >= l.size || l.bytes >= batchBytes }

// list fills the batch with the keys under prefix, from first on. It returns them without the prefix, and reports
// whether others follow. It reads the values too, because nothing else tells their size.
func (l *batchLimit) list(from source, prefix string, first []byte) (keys [][]byte, more bool, _ error) {
	for item, err := range each(from, startingAt(prefix, first, l.size+1)) {
		if err != nil {
			return nil, false, err
		}
		if l.reached() {
			return keys, true, nil
		}
		l.add(len(item.Key) + len(item.Value))
		keys = append(keys, bytes.Clone(item.Key[len(prefix):])) // The key shares its memory with the value.
	}
	return keys, false, nil
}

// inBatches runs batch in one transaction after another, until it reports that nothing more remains. A batch has
// at most maxRows rows, or the default if that is 0. The size shrinks if a batch is too large for the store.
func inBatches(
	ctx context.Context, db model.DB, maxRows int, batch func(tx *txn.Tx, limit *batchLimit) (more bool, err error),
) error {
	maxRows = cmp.Or(maxRows, defaultBatchRows)
	for size := maxRows; ; {
		var more bool
		var limit batchLimit
		err := maintain(ctx, db, func(tx *txn.Tx) (err error) {
			limit = batchLimit{size: size}
			more, err = batch(tx, &limit)
			return err
		})
		switch {
		case errors.Is(err, model.ErrTooLarge) && size > 1:
			size /= 2
		case err != nil || !more:
			return err
		case limit.bytes >= batchBytes:
			size = min(size, 2*limit.rows) // A client would prefetch many rows that the next batch has no room for.
		default:
			size = min(size+1+size/8, maxRows)
		}
	}
}

// afterBatches removes an error's claim that nothing was done, which is true of the last batch alone. It leaves other
// errors as they are, because programs may compare them.
func afterBatches(err error) error {
	if err == nil || fault.Reason(err).Error() == err.Error() {
		return err
	}
	return fault.Reason(err)
}

func readProgress(from source, key []byte) (at progress, err error) {
	item, found, err := from.get(key)
	if !found {
		return at, err
	}
	return parseProgress(item)
}

func parseProgress(item model.Item) (progress, error) {
	at, err := tablecatalog.ParseProgress(item.Value)
	if err != nil {
		return at, &DecodeError{StoreKey: item.Key, Err: err}
	}
	return at, nil
}

func writeProgress(tx *txn.Tx, key []byte, at progress) {
	data, err := at.Marshal()
	tx.Fail(err)
	tx.Put(key, data)
}
