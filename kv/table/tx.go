package table

import (
	"context"
	"iter"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/txscope"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// txState is what the tables remember during one attempt of a transaction.
type txState struct {
	// now decides which rows have expired. It is zero until it is needed.
	now time.Time
	// unknown has the keys of the rows that were read and may have fields that the reader lacks.
	unknown map[string]bool
	// shared has the shared leases that the attempt uses.
	shared []sharedLease
	// written has the tables for which skipMigrationsIfEmpty has run.
	written []*core
}

func stateOf(tx *txn.Tx) *txState {
	attempt := txscope.Of(tx)
	if attempt.Tables == nil {
		attempt.Tables = new(txState)
	}
	return attempt.Tables.(*txState)
}

// noteUnknown makes a later put of the row keep the fields that the reader lacks.
func noteUnknown(tx *txn.Tx, storeKey []byte) {
	if txscope.Of(tx).ReadOnly {
		return
	}
	state := stateOf(tx)
	if state.unknown == nil {
		state.unknown = map[string]bool{}
	}
	state.unknown[string(storeKey)] = true
}

func hasUnknown(tx *txn.Tx, storeKey []byte) bool {
	state, ok := txscope.Of(tx).Tables.(*txState)
	return ok && state.unknown[string(storeKey)]
}

// putMetadata writes a key that belongs to no single row.
func putMetadata(tx *txn.Tx, key, value []byte) {
	if attempt := txscope.Of(tx); !attempt.Buffer.Wrote(key) {
		attempt.Metadata = append(attempt.Metadata, key)
	}
	tx.Put(key, value)
}

// inTx reads in a transaction.
type inTx struct{ tx *txn.Tx }

// lockSource is txscope.Lock for a source that may be a program's transaction.
func lockSource(from source) (source, txscope.Guard) {
	s, ok := from.(inTx)
	if !ok {
		return from, nil
	}
	tx, guard := txscope.Lock(s.tx)
	return inTx{tx}, guard
}

// asUpdate returns the source if it is a transaction that can write.
func asUpdate(from source) (inTx, bool) {
	s, ok := from.(inTx)
	return s, ok && !txscope.Of(s.tx).ReadOnly
}

func (s inTx) transaction() *txn.Tx { return s.tx }

func (s inTx) confirm() error { return txscope.Of(s.tx).Reader.Confirm() }

func (s inTx) get(key []byte) (model.Item, bool, error) { return optional(s.tx.Get(key)) }

func (s inTx) getAll(keys [][]byte) (items []model.Item, err error) {
	items = make([]model.Item, len(keys))
	for i := 0; i < len(keys) && err == nil; i++ {
		items[i], _, err = s.get(keys[i])
	}
	return items, err
}

// scan yields one item at a time, so that the transaction conflicts only on what was consumed.
func (s inTx) scan(opts model.RangeOptions) iter.Seq2[[]model.Item, error] {
	return func(yield func([]model.Item, error) bool) {
		for item, err := range s.tx.Range(opts) {
			if !yield([]model.Item{item}, err) {
				return
			}
		}
	}
}

func (s inTx) count(opts model.RangeOptions) (int, error) { return s.tx.Count(opts) }

func (s inTx) untracked() source { return untracked{s} }

func (s inTx) store() (context.Context, model.DB) {
	attempt := txscope.Of(s.tx)
	return attempt.Context, attempt.DB
}

func (s inTx) now() time.Time {
	state := stateOf(s.tx)
	if state.now.IsZero() {
		state.now = time.Now()
	}
	return state.now
}

func (s inTx) restarts() int { return txscope.Of(s.tx).Restarts }

func (s inTx) restart() error { return s.fail(txscope.ErrRestart) }

func (s inTx) fail(err error) error {
	if err != nil && s.tx.Err() == nil {
		s.tx.Fail(err)
	}
	return err
}

// untracked reads in a transaction, but the commit does not check these reads. That includes all
// reads in the body of a scan.
type untracked struct{ inTx }

// set switches the tracking off or on, and returns the previous setting.
func (s untracked) set(off bool) bool {
	attempt := txscope.Of(s.tx)
	previous := attempt.Untracked
	attempt.Untracked = off
	return previous
}

func (s untracked) get(key []byte) (model.Item, bool, error) {
	defer s.set(s.set(true))
	return s.inTx.get(key)
}

func (s untracked) getAll(keys [][]byte) ([]model.Item, error) {
	defer s.set(s.set(true))
	return s.inTx.getAll(keys)
}

func (s untracked) scan(opts model.RangeOptions) iter.Seq2[[]model.Item, error] {
	return func(yield func([]model.Item, error) bool) {
		defer s.set(s.set(true))
		s.inTx.scan(opts)(yield)
	}
}

func (s untracked) count(opts model.RangeOptions) (int, error) {
	defer s.set(s.set(true))
	return s.inTx.count(opts)
}
