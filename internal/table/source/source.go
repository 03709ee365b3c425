package source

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

// Source is a consistent state to read from: a transaction, or a store at one revision.
type Source interface {
	// Get reads one key.
	Get(key []byte) (item model.Item, found bool, err error)
	// GetAll returns an item for each key. That of a missing key has a nil Key. For rows, use GetLeading.
	GetAll(keys [][]byte) ([]model.Item, error)
	// Scan yields the selected items in chunks. An error is the last element.
	Scan(opts model.RangeOptions) iter.Seq2[[]model.Item, error]
	// Count returns the number of selected keys.
	Count(opts model.RangeOptions) (int, error)
	// Untracked returns the same state, for reads that must cause no conflict.
	Untracked() Source
	// Confirm ensures that the state is recent, which the commit does not do for untracked reads.
	Confirm() error
	// Now returns the time that decides which rows have expired. It is the same for every call.
	Now() time.Time
	// Level returns the read level that the caller has asked for.
	Level() model.ReadLevel
	// At returns the revision. It makes the first read if there has been none.
	At() (model.Revision, error)

	// Store returns the store, for calls outside the state.
	Store() (context.Context, model.DB)
	// Fail reports the error of such a call, if any, and returns it.
	Fail(err error) error
	// Restart moves on to the latest revision. If it returns an error, the caller has to return that.
	Restart() error
	// Restarts counts the calls of Restart.
	Restarts() int
}

// MaxRestarts limits how often one transaction or query starts over after updating an index or migrating rows.
const MaxRestarts = 3

// Optional turns the model.ErrNotFound of a get into false.
func Optional(item model.Item, err error) (model.Item, bool, error) {
	if errors.Is(err, model.ErrNotFound) {
		return model.Item{}, false, nil
	}
	return item, err == nil, err
}

// Each yields the selected items one by one. An error is the last element.
func Each(from Source, opts model.RangeOptions) iter.Seq2[model.Item, error] {
	return func(yield func(model.Item, error) bool) {
		for items, err := range from.Scan(opts) {
			if err != nil {
				yield(model.Item{}, err)
				return
			}
			for _, item := range items {
				if !yield(item, nil) {
					return
				}
			}
		}
	}
}

// ListKeys returns the keys that StartingAt selects, without the prefix.
func ListKeys(from Source, prefix string, first []byte, limit int) (keys [][]byte, err error) {
	opts := StartingAt(prefix, first, limit)
	opts.KeysOnly = true
	for item, err := range Each(from, opts) {
		if err != nil {
			return nil, err
		}
		keys = append(keys, item.Key[len(prefix):])
	}
	return keys, nil
}

// GetLeading is GetAll for values that may be large. It returns the items of the first keys, at least one, and stops
// after about as many bytes as one request can return.
func GetLeading(from Source, keys [][]byte) ([]model.Item, error) {
	if s, ok := from.(*Snapshot); ok {
		return s.getUpTo(keys, kvlimit.MaxTxnReadBytes)
	}
	return from.GetAll(keys[:1]) // A transaction reads them one by one anyway.
}

// StartHold makes compaction wait for a source that has been read. A transaction has its own hold.
func StartHold(hold *paging.Hold, from Source) {
	if s, ok := from.(*Snapshot); ok {
		hold.Start(s.ctx, s.db, s.revision)
	}
}

// IsEmpty reports whether no key has a prefix.
func IsEmpty(from Source, prefix string) (bool, error) {
	n, err := from.Count(StartingAt(prefix, nil, 1))
	return n == 0, err
}

type markedRow struct{ Mark, Row model.Item }

// MarkedRows yields the rows under rowPrefix that have a key under the prefix marks. An error is the last element.
func MarkedRows(from Source, marks, rowPrefix string) iter.Seq2[markedRow, error] {
	return func(yield func(markedRow, error) bool) {
		rowOf := func(mark model.Item) [][]byte { return replacePrefix([]model.Item{mark}, marks, rowPrefix) }
		for chunk, err := range ScanAhead(from, StartingAt(marks, nil, 0), rowOf) {
			for err == nil && len(chunk) > 0 {
				var rows []model.Item
				if rows, err = GetLeading(from, replacePrefix(chunk, marks, rowPrefix)); err != nil {
					break
				}
				for i, row := range rows {
					row.Key = bytes.Clone(row.Key) // A caller that keeps the key must not keep the value with it.
					if row.Key != nil && !yield(markedRow{chunk[i], row}, nil) {
						return
					}
				}
				chunk = chunk[len(rows):]
			}
			if err != nil {
				yield(markedRow{}, err)
				return
			}
		}
	}
}
