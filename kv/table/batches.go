package table

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"

	"github.com/ledgerkv/ledgerkv/internal/api/txscope"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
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

// progress is the position of a build or a migration.
type progress struct {
	// Next is the lowest encoded row key that has not been scanned.
	Next []byte `msgpack:"next"`
	Rows int    `msgpack:"rows"`
	// Done is set when a migration has completed.
	Done bool `msgpack:"done,omitempty"`
	// First is set in a build if all earlier builds of its index were abandoned.
	First bool `msgpack:"first,omitempty"`
	// Failure says why a build has stopped at a row. Package tableview reads it too.
	Failure string `msgpack:"failure,omitempty"`
	// Checked is like Next, for the rehearsal of a conversion.
	Checked []byte `msgpack:"checked,omitempty"`
	// Begun is set once other programs have been told of a migration. Added has the fields that came with it.
	Begun bool     `msgpack:"begun,omitempty"`
	Added []string `msgpack:"added,omitempty"`
	// Place is a migration's position among the declarations, from 1. Releases up to 0.12 leave it 0.
	Place int `msgpack:"place,omitempty"`
	// Earlier identifies the other builds, and versions of the row's type, that the table had had by then.
	Earlier []string `msgpack:"earlier,omitempty"`
	// Began is the revision after the one at which a migration was announced.
	Began model.Revision `msgpack:"began,omitempty"`
	// Finished is the revision after the one that a migration's last batch has read.
	Finished model.Revision `msgpack:"finished,omitempty"`
}

var progressCodec = rowcodec.Msgpack(reflect.TypeFor[progress]())

func (p *progress) pass(rowKey []byte) {
	p.Next = successor(rowKey)
	p.Rows++
}

// finish ends a migration.
func (p *progress) finish(tx *txn.Tx) {
	p.Done = true
	p.Finished = tx.Revision() + 1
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
