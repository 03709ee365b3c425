package table

import (
	"context"
	"errors"
	"iter"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/paging"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// source is a consistent state to read from: a transaction, or a store at one revision.
type source interface {
	get(key []byte) (item model.Item, found bool, err error)
	// getAll returns an item for each key. That of a missing key has a nil Key.
	getAll(keys [][]byte) ([]model.Item, error)
	// scan yields the selected items in chunks. An error is the last element.
	scan(opts model.RangeOptions) iter.Seq2[[]model.Item, error]
	count(opts model.RangeOptions) (int, error)
}

// inTx reads in a transaction.
type inTx struct{ tx *txn.Tx }

func (s inTx) get(key []byte) (model.Item, bool, error) { return optional(s.tx.Get(key)) }

func optional(item model.Item, err error) (model.Item, bool, error) {
	if errors.Is(err, model.ErrNotFound) {
		return model.Item{}, false, nil
	}
	return item, err == nil, err
}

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

const (
	// pageBytes is about how much a snapshot reads at a time.
	pageBytes = 256 << 10
	// chunkItems is how many rows an index query fetches at a time.
	chunkItems = 64
)

// snapshot reads a store at the revision of its first read, which is linearizable.
type snapshot struct {
	ctx      context.Context
	db       model.DB
	pinned   bool
	revision model.Revision
}

// Range implements paging.Store.
func (s *snapshot) Range(ctx context.Context, opts model.RangeOptions) (model.RangeResult, error) {
	if s.pinned && s.revision == 0 { // The store was empty, and revision 0 would mean the latest.
		return model.RangeResult{}, nil
	}
	if s.pinned {
		opts.Revision, opts.Level = s.revision, model.AtLeastRevision(s.revision)
	}
	result, err := s.db.Range(ctx, opts)
	if err == nil && !s.pinned {
		s.pinned, s.revision = true, result.Revision
	}
	return result, err
}

func (s *snapshot) get(key []byte) (model.Item, bool, error) {
	result, err := s.Range(s.ctx, model.RangeOptions{From: key, To: append(slices.Clip(key), 0)})
	if err != nil || len(result.Items) == 0 {
		return model.Item{}, false, err
	}
	return result.Items[0], true, nil
}

// getAll needs an earlier read. A transaction fetches all keys in one request, but only at the
// latest revision. Keys that have changed since the snapshot's are read again one by one.
func (s *snapshot) getAll(keys [][]byte) ([]model.Item, error) {
	gets := make([]model.Op, len(keys))
	for i, key := range keys {
		gets[i] = model.Get(key)
	}
	latest, err := s.db.Txn(s.ctx, model.Do(gets...).At(model.AtLeastRevision(s.revision)))
	if errors.Is(err, model.ErrTooLarge) {
		latest.Results = make([]model.OpResult, len(keys))
	} else if err != nil {
		return nil, err
	}
	items := make([]model.Item, len(keys))
	for i, result := range latest.Results {
		if result.Found && result.Item.ModRevision <= s.revision {
			items[i] = result.Item
		} else if items[i], _, err = s.get(keys[i]); err != nil {
			return nil, err
		}
	}
	return items, nil
}

func (s *snapshot) scan(opts model.RangeOptions) iter.Seq2[[]model.Item, error] {
	opts.MaxBytes = pageBytes
	return func(yield func([]model.Item, error) bool) {
		for page, err := range paging.Read(s.ctx, s, opts, uint64(opts.Limit)) {
			if err != nil {
				yield(nil, err)
				return
			}
			for chunk := range slices.Chunk(page.Items, chunkItems) {
				if !yield(chunk, nil) {
					return
				}
			}
		}
	}
}

func (s *snapshot) count(opts model.RangeOptions) (int, error) {
	opts.CountOnly = true
	result, err := s.Range(s.ctx, opts)
	return result.Count, err
}
