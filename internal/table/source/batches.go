package source

import (
	"bytes"
	"cmp"
	"context"
	"errors"

	"github.com/ledgerkv/ledgerkv/internal/api/txscope"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

const (
	// DefaultBatchRows and MaxBatchRows are the usual and the greatest number of rows in a batch.
	DefaultBatchRows = 256
	MaxBatchRows     = 4096
	// batchBytes ends a batch of large rows.
	batchBytes = 1 << 20
)

// Maintain is txn.Update for work that may also run inside a user's transaction.
func Maintain(ctx context.Context, db model.DB, fn func(*txn.Tx) error) error {
	return txn.Update(txscope.Maintenance(ctx), db, fn)
}

// BatchLimit ends a batch at a number of rows or at batchBytes, whichever comes first.
type BatchLimit struct {
	// Size is the number of rows that the batch may have.
	Size int
	// Rows and bytes count what it has.
	Rows, bytes int
}

// Add counts a row of this size.
func (l *BatchLimit) Add(bytes int) {
	l.Rows++
	l.bytes += bytes
}

// Reached reports whether the batch is full.
func (l *BatchLimit) Reached() bool { return l.Rows >= l.Size || l.bytes >= batchBytes }

// List fills the batch with the keys under prefix, from first on. It returns them without the prefix, and reports
// whether others follow. It reads the values too, because nothing else tells their size.
func (l *BatchLimit) List(from Source, prefix string, first []byte) (keys [][]byte, more bool, _ error) {
	for item, err := range Each(from, StartingAt(prefix, first, l.Size+1)) {
		if err != nil {
			return nil, false, err
		}
		if l.Reached() {
			return keys, true, nil
		}
		l.Add(len(item.Key) + len(item.Value))
		keys = append(keys, bytes.Clone(item.Key[len(prefix):])) // The key shares its memory with the value.
	}
	return keys, false, nil
}

// InBatches runs batch in one transaction after another, until it reports that nothing more remains. A batch has
// at most maxRows rows, or the default if that is 0. The size shrinks if a batch is too large for the store.
func InBatches(
	ctx context.Context, db model.DB, maxRows int, batch func(tx *txn.Tx, limit *BatchLimit) (more bool, err error),
) error {
	maxRows = cmp.Or(maxRows, DefaultBatchRows)
	for size := maxRows; ; {
		var more bool
		var limit BatchLimit
		err := Maintain(ctx, db, func(tx *txn.Tx) (err error) {
			limit = BatchLimit{Size: size}
			more, err = batch(tx, &limit)
			return err
		})
		switch {
		case errors.Is(err, model.ErrTooLarge) && size > 1:
			size /= 2
		case err != nil || !more:
			return err
		case limit.bytes >= batchBytes:
			size = min(size, 2*limit.Rows) // A client would prefetch many rows that the next batch has no room for.
		default:
			size = min(size+1+size/8, maxRows)
		}
	}
}

// AfterBatches removes an error's claim that nothing was done, which is true of the last batch alone. It leaves other
// errors as they are, because programs may compare them.
func AfterBatches(err error) error {
	if err == nil || fault.Reason(err).Error() == err.Error() {
		return err
	}
	return fault.Reason(err)
}
