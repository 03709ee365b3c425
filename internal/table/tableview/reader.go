package tableview

import (
	"bytes"
	"context"
	"errors"
	"iter"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/api/scan/paging"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

const (
	// pageBytes is about how much a Reader reads at a time.
	pageBytes = 256 << 10
	// batchRows is how many rows are fetched for index entries at a time.
	batchRows = 128
)

// Options configure a Reader.
type Options struct {
	// Revision and Level apply to the first read. All later ones are at its revision.
	Revision model.Revision
	Level    model.ReadLevel
	// Denied reports whether an error means that the user lacks a right. It may be nil.
	Denied func(error) bool
}

// Reader reads a store at one revision. It is not safe for concurrent use.
type Reader struct {
	store paging.Store
	opts  Options
	// now decides which rows have expired.
	now time.Time
}

// NewReader returns a Reader for a store, such as a model.DB.
func NewReader(store paging.Store, opts Options) *Reader {
	return &Reader{store: store, opts: opts, now: time.Now()}
}

// Revision returns the revision that is read. It is known after the first read.
func (r *Reader) Revision() model.Revision { return r.opts.Revision }

func (r *Reader) denied(err error) bool {
	return err != nil && r.opts.Denied != nil && r.opts.Denied(err)
}

// Range implements paging.Store. It accepts bounds of any length and in any order.
func (r *Reader) Range(ctx context.Context, opts model.RangeOptions) (model.RangeResult, error) {
	// Keys are shorter than the limit, so the cut bounds select the same keys.
	opts.From = opts.From[:min(len(opts.From), kvlimit.MaxBoundBytes)]
	opts.To = opts.To[:min(len(opts.To), kvlimit.MaxBoundBytes)]
	if len(opts.To) > 0 && bytes.Compare(opts.From, opts.To) >= 0 {
		return model.RangeResult{}, nil
	}
	opts.Revision, opts.Level = r.opts.Revision, r.opts.Level
	result, err := r.store.Range(ctx, opts)
	if err == nil && result.Revision != 0 {
		r.opts.Revision = result.Revision
		r.opts.Level = model.AtLeastRevision(result.Revision)
	}
	return result, err
}

func (r *Reader) pages(ctx context.Context, opts model.RangeOptions) iter.Seq2[[]model.Item, error] {
	opts.MaxBytes = pageBytes
	return func(yield func([]model.Item, error) bool) {
		for page, err := range paging.Read(ctx, r, opts, 0) {
			if !yield(page.Items, err) {
				return
			}
		}
	}
}

// get returns an item with a nil Key if the key does not exist.
func (r *Reader) get(ctx context.Context, key []byte) (model.Item, error) {
	result, err := r.Range(ctx, model.RangeOptions{From: key, To: successor(key)})
	if err != nil || len(result.Items) == 0 {
		return model.Item{}, err
	}
	return result.Items[0], nil
}

// transactor is a store that can read several keys in one request.
type transactor interface {
	Txn(context.Context, model.Txn) (model.TxnResult, error)
}

// prefetch reads keys in one request, and returns those that it has found. A transaction reads only the
// latest revision, so keys that have changed since the Reader's are left out.
func (r *Reader) prefetch(ctx context.Context, keys [][]byte) (map[string]model.Item, error) {
	store, ok := r.store.(transactor)
	if !ok || len(keys) < 2 {
		return nil, nil
	}
	gets := make([]model.Op, len(keys))
	for i, key := range keys {
		gets[i] = model.Get(key)
	}
	latest, err := store.Txn(ctx, model.Do(gets...).At(r.opts.Level))
	if errors.Is(err, model.ErrTooLarge) || r.denied(err) {
		return nil, nil // The caller reads the keys that it needs one by one.
	} else if err != nil {
		return nil, err
	}
	found := map[string]model.Item{}
	for i, result := range latest.Results {
		if result.Found && result.Item.ModRevision <= r.opts.Revision {
			found[string(keys[i])] = result.Item
		}
	}
	return found, nil
}

// Count is a number of keys. If More is set, counting stopped at N.
type Count struct {
	N    int  `json:"count"`
	More bool `json:"more,omitempty"`
}

func (r *Reader) count(ctx context.Context, prefix string, limit int) (Count, error) {
	from := []byte(prefix)
	opts := model.RangeOptions{From: from, To: model.PrefixEnd(from), CountOnly: true, Limit: limit}
	result, err := r.Range(ctx, opts)
	return Count{result.Count, result.More}, err
}

// successor returns the smallest key that is greater than key.
func successor(key []byte) []byte { return append(bytes.Clone(key), 0) }
