package source

import (
	"context"
	"errors"
	"iter"
	"math"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/scan/paging"
	"github.com/ledgerkv/ledgerkv/internal/api/txscope"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

const (
	// PageBytes is about how much a snapshot reads at a time.
	PageBytes = 256 << 10
	// ChunkItems is how many rows an index query fetches at a time.
	ChunkItems = 64
)

// Snapshot reads a store at the revision of its first read.
type Snapshot struct {
	ctx context.Context
	db  model.DB
	// asked is the level of the first read. That after a restart is linearizable.
	asked    model.ReadLevel
	pinned   bool
	revision model.Revision
	// time is zero until it is needed.
	time      time.Time
	restarted int
	// Catalog is the one that the table CatalogOf has read at the revision. A restart forgets it.
	Catalog   *tablecatalog.Catalog
	CatalogOf any
	// prefetched has items of the revision, by key. That of a missing key is zero.
	prefetched map[string]model.Item
}

// Latest returns a snapshot whose first read is linearizable.
func Latest(ctx context.Context, db model.DB) *Snapshot { return &Snapshot{ctx: ctx, db: db} }

// AtLevel returns a snapshot whose first read has a level.
func AtLevel(ctx context.Context, db model.DB, level model.ReadLevel) *Snapshot {
	return &Snapshot{ctx: ctx, db: db, asked: level}
}

// AtRevision returns a snapshot of a revision.
func AtRevision(ctx context.Context, db model.DB, revision model.Revision) *Snapshot {
	return &Snapshot{ctx: ctx, db: db, pinned: true, revision: revision}
}

// HasRevision reports whether a read has chosen the snapshot's revision.
func (s *Snapshot) HasRevision() bool { return s.pinned }

// Untracked implements Source.
func (s *Snapshot) Untracked() Source { return s }

// Store implements Source.
func (s *Snapshot) Store() (context.Context, model.DB) { return s.ctx, s.db }

// Confirm implements Source.
func (s *Snapshot) Confirm() error { return nil }

// Fail implements Source.
func (s *Snapshot) Fail(err error) error { return err }

// Restarts implements Source.
func (s *Snapshot) Restarts() int { return s.restarted }

// Level implements Source.
func (s *Snapshot) Level() model.ReadLevel { return s.asked }

// At implements Source.
func (s *Snapshot) At() (_ model.Revision, err error) {
	if !s.pinned {
		_, err = s.Range(s.ctx, paging.NoKeys(model.Linearizable))
	}
	return s.revision, err
}

// readPoint returns the revision and the level of the next request.
func (s *Snapshot) readPoint() model.GetOptions {
	switch {
	case s.pinned:
		return model.GetOptions{Revision: s.revision, Level: model.AtLeastRevision(s.revision)}
	case s.restarted > 0:
		return model.GetOptions{Level: model.Linearizable}
	default:
		return model.GetOptions{Level: s.asked}
	}
}

// Restart implements Source.
func (s *Snapshot) Restart() error {
	s.pinned = false
	s.CatalogOf = nil
	s.prefetched = nil
	s.restarted++
	return nil
}

// Now implements Source.
func (s *Snapshot) Now() time.Time {
	if s.time.IsZero() {
		s.time = time.Now()
	}
	return s.time
}

// Range implements paging.Store.
func (s *Snapshot) Range(ctx context.Context, opts model.RangeOptions) (model.RangeResult, error) {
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

func (s *Snapshot) pin(revision model.Revision) {
	if !s.pinned {
		s.pinned = true
		s.revision = revision
	}
}

// isEmpty reports whether the snapshot is of revision 0. The store can't be asked for that, since 0 means the latest.
func (s *Snapshot) isEmpty() bool { return s.pinned && s.revision == 0 }

// prefetch makes the first read, unless there has been one or reads cost no round trip.
func (s *Snapshot) prefetch(keys [][]byte) error {
	if s.pinned || txscope.IsEmbedded(s.db) {
		return nil
	}
	result, err := s.db.Txn(s.ctx, GetsOf(keys).At(s.readPoint().Level))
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

// Get implements Source.
func (s *Snapshot) Get(key []byte) (model.Item, bool, error) {
	if item, ok := s.prefetched[string(key)]; ok {
		return item, item.ModRevision != 0, nil
	}
	// Only an embedded store's get is much cheaper than a range.
	if s.isEmpty() || !txscope.IsEmbedded(s.db) {
		result, err := s.Range(s.ctx, model.RangeOptions{From: key, To: Successor(key)})
		if err != nil || len(result.Items) == 0 {
			return model.Item{}, false, err
		}
		return result.Items[0], true, nil
	}
	result, err := s.db.GetWith(s.ctx, key, s.readPoint())
	item, found, err := Optional(result.Item, err)
	if err == nil {
		s.pin(result.Revision)
	}
	return item, found, err
}

// GetsOf returns a transaction that gets keys.
func GetsOf(keys [][]byte) model.Txn {
	gets := make([]model.Op, len(keys))
	for i, key := range keys {
		gets[i] = model.Get(key)
	}
	return model.Do(gets...)
}

// GetAll needs an earlier read. A transaction fetches all keys in one request, but only at the
// latest revision. Keys that have changed since the snapshot's are read again one by one.
func (s *Snapshot) GetAll(keys [][]byte) ([]model.Item, error) { return s.getUpTo(keys, math.MaxInt) }

// getUpTo is GetAll, but leaves out the items that follow maxBytes of values.
func (s *Snapshot) getUpTo(keys [][]byte, maxBytes int) ([]model.Item, error) {
	items := make([]model.Item, len(keys))
	latest, err := s.db.Txn(s.ctx, GetsOf(keys).At(model.AtLeastRevision(s.revision)))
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
		} else if items[i], _, err = s.Get(keys[i]); err != nil {
			return nil, err
		}
		maxBytes -= len(items[i].Value)
		if maxBytes < 0 {
			return items[:i+1], nil
		}
	}
	return items, nil
}

// Scan implements Source.
func (s *Snapshot) Scan(opts model.RangeOptions) iter.Seq2[[]model.Item, error] {
	opts.MaxBytes = PageBytes
	return func(yield func([]model.Item, error) bool) {
		for page, err := range paging.Read(s.ctx, s, opts, uint64(opts.Limit)) {
			if err != nil {
				yield(nil, err)
				return
			}
			for chunk := range slices.Chunk(page.Items, ChunkItems) {
				if !yield(chunk, nil) {
					return
				}
			}
		}
	}
}

// Count implements Source.
func (s *Snapshot) Count(opts model.RangeOptions) (int, error) {
	opts.CountOnly = true
	result, err := s.Range(s.ctx, opts)
	return result.Count, err
}

// GetLatest reads keys linearizably, up to DefaultBatchRows at one revision. The item of a missing
// key is zero.
func GetLatest(ctx context.Context, db model.DB, keys [][]byte) (items []model.Item, err error) {
	for keys := range slices.Chunk(keys, DefaultBatchRows) {
		result, err := db.Txn(ctx, GetsOf(keys))
		if err != nil {
			return nil, err
		}
		for _, r := range result.Results {
			items = append(items, r.Item)
		}
	}
	return items, nil
}
