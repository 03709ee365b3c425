package table

import (
	"context"
	"errors"
	"iter"
	"math"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/api/scan/paging"
	"github.com/ledgerkv/ledgerkv/internal/api/txscope"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// source is a consistent state to read from: a transaction, or a store at one revision.
type source interface {
	get(key []byte) (item model.Item, found bool, err error)
	// getAll returns an item for each key. That of a missing key has a nil Key. For rows, use getLeading.
	getAll(keys [][]byte) ([]model.Item, error)
	// scan yields the selected items in chunks. An error is the last element.
	scan(opts model.RangeOptions) iter.Seq2[[]model.Item, error]
	count(opts model.RangeOptions) (int, error)
	// untracked returns the same state, for reads that must cause no conflict.
	untracked() source
	// confirm ensures that the state is recent, which the commit does not do for untracked reads.
	confirm() error
	// now returns the time that decides which rows have expired. It is the same for every call.
	now() time.Time
	// level returns the read level that the caller has asked for.
	level() model.ReadLevel
	// at returns the revision. It makes the first read if there has been none.
	at() (model.Revision, error)

	// store returns the store, for calls outside the state.
	store() (context.Context, model.DB)
	// fail reports the error of such a call, if any, and returns it.
	fail(err error) error
	// restart moves on to the latest revision. If it returns an error, the caller has to return that.
	restart() error
	// restarts counts the calls of restart.
	restarts() int
}

func optional(item model.Item, err error) (model.Item, bool, error) {
	if errors.Is(err, model.ErrNotFound) {
		return model.Item{}, false, nil
	}
	return item, err == nil, err
}

// each yields the selected items one by one. An error is the last element.
func each(from source, opts model.RangeOptions) iter.Seq2[model.Item, error] {
	return func(yield func(model.Item, error) bool) {
		for items, err := range from.scan(opts) {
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

// listKeys returns the keys that startingAt selects, without the prefix.
func listKeys(from source, prefix string, first []byte, limit int) (keys [][]byte, err error) {
	opts := startingAt(prefix, first, limit)
	opts.KeysOnly = true
	for item, err := range each(from, opts) {
		if err != nil {
			return nil, err
		}
		keys = append(keys, item.Key[len(prefix):])
	}
	return keys, nil
}

// getLeading is getAll for values that may be large. It returns the items of the first keys, at least one, and stops
// after about as many bytes as one request can return.
func getLeading(from source, keys [][]byte) ([]model.Item, error) {
	if s, ok := from.(*snapshot); ok {
		return s.getUpTo(keys, kvlimit.MaxTxnReadBytes)
	}
	return from.getAll(keys[:1]) // A transaction reads them one by one anyway.
}

// startHold makes compaction wait for a source that has been read. A transaction has its own hold.
func startHold(hold *paging.Hold, from source) {
	if s, ok := from.(*snapshot); ok {
		hold.Start(s.ctx, s.db, s.revision)
	}
}

func isEmpty(from source, prefix string) (bool, error) {
	n, err := from.count(startingAt(prefix, nil, 1))
	return n == 0, err
}

const (
	// pageBytes is about how much a snapshot reads at a time.
	pageBytes = 256 << 10
	// chunkItems is how many rows an index query fetches at a time.
	chunkItems = 64
)

// snapshot reads a store at the revision of its first read.
type snapshot struct {
	ctx context.Context
	db  model.DB
	// asked is the level of the first read. That after a restart is linearizable.
	asked    model.ReadLevel
	pinned   bool
	revision model.Revision
	// time is zero until it is needed.
	time      time.Time
	restarted int
	// catalog is the one that the table catalogOf has read at the revision.
	catalog   catalog
	catalogOf *core
	// prefetched has items of the revision, by key. That of a missing key is zero.
	prefetched map[string]model.Item
}

func (s *snapshot) untracked() source                  { return s }
func (s *snapshot) store() (context.Context, model.DB) { return s.ctx, s.db }
func (s *snapshot) confirm() error                     { return nil }
func (s *snapshot) fail(err error) error               { return err }
func (s *snapshot) restarts() int                      { return s.restarted }
func (s *snapshot) level() model.ReadLevel             { return s.asked }

func (s *snapshot) at() (_ model.Revision, err error) {
	if !s.pinned {
		_, err = s.Range(s.ctx, paging.NoKeys(model.Linearizable))
	}
	return s.revision, err
}

// readPoint returns the revision and the level of the next request.
func (s *snapshot) readPoint() model.GetOptions {
	switch {
	case s.pinned:
		return model.GetOptions{Revision: s.revision, Level: model.AtLeastRevision(s.revision)}
	case s.restarted > 0:
		return model.GetOptions{Level: model.Linearizable}
	default:
		return model.GetOptions{Level: s.asked}
	}
}

func (s *snapshot) restart() error {
	s.pinned = false
	s.catalogOf = nil
	s.prefetched = nil
	s.restarted++
	return nil
}

func (s *snapshot) now() time.Time {
	if s.time.IsZero() {
		s.time = time.Now()
	}
	return s.time
}

// Range implements paging.Store.
func (s *snapshot) Range(ctx context.Context, opts model.RangeOptions) (model.RangeResult, error) {
	if s.isEmpty() {
		return model.RangeResult{}, nil
	}
	at := s.readPoint()
	opts.Revision, opts.Level = at.Revision, at.Level
	result, err := s.db.Range(ctx, opts)
	if err == nil {
		s.pin(result.Revision)
	}
	return result, err
}

func (s *snapshot) pin(revision model.Revision) {
	if !s.pinned {
		s.pinned = true
		s.revision = revision
	}
}

// isEmpty reports whether the snapshot is of revision 0. The store can't be asked for that, since 0 means the latest.
func (s *snapshot) isEmpty() bool { return s.pinned && s.revision == 0 }

// prefetch makes the first read, unless there has been one or reads cost no round trip.
func (s *snapshot) prefetch(keys [][]byte) error {
	if s.pinned || txscope.IsEmbedded(s.db) {
		return nil
	}
	result, err := s.db.Txn(s.ctx, getsOf(keys).At(s.readPoint().Level))
	if errors.Is(err, model.ErrTooLarge) {
		return nil // They are read one by one.
	} else if err != nil {
		return err
	}
	s.pin(result.Revision)
	s.prefetched = make(map[string]model.Item, len(keys))
	for i, r := range result.Results {
		s.prefetched[string(keys[i])] = r.Item
	}
	return nil
}

func (s *snapshot) get(key []byte) (model.Item, bool, error) {
	if item, ok := s.prefetched[string(key)]; ok {
		return item, item.ModRevision != 0, nil
	}
	// Only an embedded store's get is much cheaper than a range.
	if s.isEmpty() || !txscope.IsEmbedded(s.db) {
		result, err := s.Range(s.ctx, model.RangeOptions{From: key, To: successor(key)})
		if err != nil || len(result.Items) == 0 {
			return model.Item{}, false, err
		}
		return result.Items[0], true, nil
	}
	result, err := s.db.GetWith(s.ctx, key, s.readPoint())
	item, found, err := optional(result.Item, err)
	if err == nil {
		s.pin(result.Revision)
	}
	return item, found, err
}

func getsOf(keys [][]byte) model.Txn {
	gets := make([]model.Op, len(keys))
	for i, key := range keys {
		gets[i] = model.Get(key)
	}
	return model.Do(gets...)
}

// getAll needs an earlier read. A transaction fetches all keys in one request, but only at the
// latest revision. Keys that have changed since the snapshot's are read again one by one.
func (s *snapshot) getAll(keys [][]byte) ([]model.Item, error) { return s.getUpTo(keys, math.MaxInt) }

// getUpTo is getAll, but leaves out the items that follow maxBytes of values.
func (s *snapshot) getUpTo(keys [][]byte, maxBytes int) ([]model.Item, error) {
	items := make([]model.Item, len(keys))
	latest, err := s.db.Txn(s.ctx, getsOf(keys).At(model.AtLeastRevision(s.revision)))
	if errors.Is(err, model.ErrTooLarge) || errors.Is(err, model.ErrRestored) {
		latest.Results = make([]model.OpResult, len(keys))
	} else if err != nil {
		return nil, err
	}
	for i, result := range latest.Results {
		if result.Found && result.Item.ModRevision <= s.revision {
			items[i] = result.Item
		} else if latest.Succeeded && latest.Revision == s.revision {
			continue // The key is missing.
		} else if items[i], _, err = s.get(keys[i]); err != nil {
			return nil, err
		}
		maxBytes -= len(items[i].Value)
		if maxBytes < 0 {
			return items[:i+1], nil
		}
	}
	return items, nil
}

func (s *snapshot) scan(opts model.RangeOptions) iter.Seq2[[]model.Item, error] {
	return scanPages(s.ctx, s, opts)
}

// scanPages reads a range page by page, and yields its items in chunks.
func scanPages(ctx context.Context, store paging.Store, opts model.RangeOptions) iter.Seq2[[]model.Item, error] {
	opts.MaxBytes = pageBytes
	return func(yield func([]model.Item, error) bool) {
		for page, err := range paging.Read(ctx, store, opts, uint64(opts.Limit)) {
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
