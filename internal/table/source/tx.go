package source

import (
	"context"
	"iter"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/txscope"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// InTx reads in a transaction.
type InTx struct{ Tx *txn.Tx }

// In returns the source for a transaction's reads.
func In(tx *txn.Tx) InTx { return InTx{tx} }

// AsUpdate returns the source if it is a transaction that can write.
func AsUpdate(from Source) (InTx, bool) {
	s, ok := from.(InTx)
	return s, ok && !s.Tx.Internal().ReadOnly
}

// WritableTx returns the transaction of a source, tracked or not. It returns nil unless that can write.
func WritableTx(from Source) *txn.Tx {
	if s, ok := from.Untracked().(untrackedTx); ok && !s.Tx.Internal().ReadOnly {
		return s.Tx
	}
	return nil
}

// Wrote reports whether a source is a transaction that has written a key.
func Wrote(from Source, key []byte) bool {
	s, ok := from.Untracked().(untrackedTx)
	return ok && s.Tx.Internal().Buffer.Wrote(key)
}

func (s InTx) reader() txscope.Reader { return s.Tx.Internal().Reader }

// Confirm implements Source.
func (s InTx) Confirm() error { return s.reader().Confirm() }

// Get implements Source.
func (s InTx) Get(key []byte) (model.Item, bool, error) { return Optional(s.Tx.Get(key)) }

// GetAll implements Source.
func (s InTx) GetAll(keys [][]byte) ([]model.Item, error) { return getEach(s.reader(), keys) }

func getEach(from txscope.Reader, keys [][]byte) (items []model.Item, err error) {
	items = make([]model.Item, len(keys))
	for i := 0; i < len(keys) && err == nil; i++ {
		items[i], _, err = Optional(from.Get(keys[i]))
	}
	return items, err
}

// Scan implements Source.
func (s InTx) Scan(opts model.RangeOptions) iter.Seq2[[]model.Item, error] {
	return oneByOne(s.Tx.Range(opts))
}

// oneByOne yields chunks of one item, so that the transaction conflicts only on what was consumed.
func oneByOne(items iter.Seq2[model.Item, error]) iter.Seq2[[]model.Item, error] {
	return func(yield func([]model.Item, error) bool) {
		for item, err := range items {
			if !yield([]model.Item{item}, err) {
				return
			}
		}
	}
}

// Count implements Source.
func (s InTx) Count(opts model.RangeOptions) (int, error) { return s.Tx.Count(opts) }

// Untracked implements Source.
func (s InTx) Untracked() Source { return untrackedTx{s} }

// Store implements Source.
func (s InTx) Store() (context.Context, model.DB) {
	attempt := s.Tx.Internal()
	return attempt.Context, attempt.DB
}

// Now implements Source.
func (s InTx) Now() time.Time {
	attempt, state := lockState(s.Tx)
	defer attempt.Mu.Unlock()
	if state.now.IsZero() {
		state.now = time.Now()
	}
	return state.now
}

// Level implements Source.
func (s InTx) Level() model.ReadLevel { return s.Tx.Internal().Level }

// At implements Source.
func (s InTx) At() (model.Revision, error) { return s.Tx.Revision(), s.Tx.Err() }

// Restarts implements Source.
func (s InTx) Restarts() int { return s.Tx.Internal().Restarts }

// Restart implements Source.
func (s InTx) Restart() error { return s.Fail(txscope.ErrRestart) }

// Fail implements Source.
func (s InTx) Fail(err error) error {
	if err != nil && s.Tx.Err() == nil {
		s.Tx.Fail(err)
	}
	return err
}

// untrackedTx reads in a transaction, but the commit does not check these reads.
type untrackedTx struct{ InTx }

func (s untrackedTx) reader() txscope.Reader { return s.Tx.Internal().Untracked }

func (s untrackedTx) Get(key []byte) (model.Item, bool, error) { return Optional(s.reader().Get(key)) }

func (s untrackedTx) GetAll(keys [][]byte) ([]model.Item, error) { return getEach(s.reader(), keys) }

func (s untrackedTx) Scan(opts model.RangeOptions) iter.Seq2[[]model.Item, error] {
	return oneByOne(s.reader().Range(opts, nil))
}

func (s untrackedTx) Count(opts model.RangeOptions) (int, error) { return s.reader().Count(opts) }
