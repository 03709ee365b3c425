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
	// unknown has the store keys of the rows that were read and may have fields that their reader lacks.
	unknown map[string]bool
	// shared has the shared leases that the attempt uses.
	shared []sharedLease
	// views has what the attempt has read about the migrations of tables.
	views map[*core]*writerView
	// compared has the comparisons of indexes that the attempt has finished.
	compared []*comparison
	listed   listedRows
}

// lockState returns the attempt and its state, for use until the caller unlocks the attempt's Mu.
func lockState(tx *txn.Tx) (*txscope.Attempt, *txState) {
	attempt := tx.Internal().Attempt
	attempt.Mu.Lock()
	if attempt.Tables == nil {
		attempt.Tables = new(txState)
	}
	return attempt, attempt.Tables.(*txState)
}

// noteUnknown makes a put of the row keep the fields that V lacks, even those that the catalog does not record.
func noteUnknown(tx *txn.Tx, storeKey []byte) {
	if tx.Internal().ReadOnly {
		return
	}
	attempt, state := lockState(tx)
	defer attempt.Mu.Unlock()
	if state.unknown == nil {
		state.unknown = map[string]bool{}
	}
	state.unknown[string(storeKey)] = true
}

func hasUnknown(tx *txn.Tx, storeKey []byte) bool {
	attempt := tx.Internal()
	attempt.Mu.Lock()
	defer attempt.Mu.Unlock()
	state, ok := attempt.Tables.(*txState)
	return ok && state.unknown[string(storeKey)]
}

// putMetadata writes a key that belongs to no single row.
func putMetadata(tx *txn.Tx, key, value []byte) {
	if attempt := tx.Internal(); !attempt.Buffer.Wrote(key) {
		attempt.Mu.Lock()
		attempt.Metadata = append(attempt.Metadata, key)
		attempt.Mu.Unlock()
	}
	tx.Put(key, value)
}

// inTx reads in a transaction.
type inTx struct{ tx *txn.Tx }

// asUpdate returns the source if it is a transaction that can write.
func asUpdate(from source) (inTx, bool) {
	s, ok := from.(inTx)
	return s, ok && !s.tx.Internal().ReadOnly
}

// mayWrite reports whether a source is a transaction that can write, or the untracked reads of one.
func mayWrite(from source) bool {
	s, ok := from.untracked().(untracked)
	return ok && !s.tx.Internal().ReadOnly
}

// wrote reports whether a source is a transaction that has written a key.
func wrote(from source, key []byte) bool {
	s, ok := from.untracked().(untracked)
	return ok && s.tx.Internal().Buffer.Wrote(key)
}

func (s inTx) reader() txscope.Reader { return s.tx.Internal().Reader }

func (s inTx) confirm() error { return s.reader().Confirm() }

func (s inTx) get(key []byte) (model.Item, bool, error) { return optional(s.tx.Get(key)) }

func (s inTx) getAll(keys [][]byte) ([]model.Item, error) { return getEach(s.reader(), keys) }

func getEach(from txscope.Reader, keys [][]byte) (items []model.Item, err error) {
	items = make([]model.Item, len(keys))
	for i := 0; i < len(keys) && err == nil; i++ {
		items[i], _, err = optional(from.Get(keys[i]))
	}
	return items, err
}

func (s inTx) scan(opts model.RangeOptions) iter.Seq2[[]model.Item, error] {
	return oneByOne(s.tx.Range(opts))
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

func (s inTx) count(opts model.RangeOptions) (int, error) { return s.tx.Count(opts) }

func (s inTx) untracked() source { return untracked{s} }

func (s inTx) store() (context.Context, model.DB) {
	attempt := s.tx.Internal()
	return attempt.Context, attempt.DB
}

func (s inTx) now() time.Time {
	attempt, state := lockState(s.tx)
	defer attempt.Mu.Unlock()
	if state.now.IsZero() {
		state.now = time.Now()
	}
	return state.now
}

func (s inTx) level() model.ReadLevel { return s.tx.Internal().Level }

func (s inTx) at() (model.Revision, error) { return s.tx.Revision(), s.tx.Err() }

func (s inTx) restarts() int { return s.tx.Internal().Restarts }

func (s inTx) restart() error { return s.fail(txscope.ErrRestart) }

func (s inTx) fail(err error) error {
	if err != nil && s.tx.Err() == nil {
		s.tx.Fail(err)
	}
	return err
}

// untracked reads in a transaction, but the commit does not check these reads.
type untracked struct{ inTx }

func (s untracked) reader() txscope.Reader { return s.tx.Internal().Untracked }

func (s untracked) get(key []byte) (model.Item, bool, error) { return optional(s.reader().Get(key)) }

func (s untracked) getAll(keys [][]byte) ([]model.Item, error) { return getEach(s.reader(), keys) }

func (s untracked) scan(opts model.RangeOptions) iter.Seq2[[]model.Item, error] {
	return oneByOne(s.reader().Range(opts, nil))
}

func (s untracked) count(opts model.RangeOptions) (int, error) { return s.reader().Count(opts) }
