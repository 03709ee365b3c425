package schema

import (
	"maps"
	"sync"
	"sync/atomic"
	"time"
	"weak"

	"github.com/ledgerkv/ledgerkv/internal/api/txscope"
	"github.com/ledgerkv/ledgerkv/internal/table/background"
	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Store is what all parts of a table share about one store. It lasts as long as the handle of the store.
type Store struct {
	// RowsOnly is set if the user may not read the catalog.
	RowsOnly atomic.Bool
	// Attempted is set once this process has begun to prepare the table or to build an index.
	Attempted atomic.Bool
	// LastRecord is nil, or the key of the migration's record that each write reads after the catalog.
	LastRecord atomic.Pointer[[]byte]
	// Owner identifies the table in the work that it shares with similar declarations.
	Owner background.Owner
	// unlocated takes the place of the store's memo if a wrapper hides that.
	unlocated txscope.Memo
	// changesRest is the latest result of Table.changesRest.
	changesRest atomic.Bool
}

// StateOf returns the state of a store for writes and current reads.
func (t *Table) StateOf(db model.DB) *Store { return t.stores.Of(db) }

// StateAt returns the state of a source's store.
func (t *Table) StateAt(from source.Source) *Store { return t.stores.At(from) }

// InUseBefore reports whether the table was used on any store before a time, in microseconds since 1970.
func (t *Table) InUseBefore(micros int64) bool {
	since := t.since.Load()
	return since != nil && since.UnixMicro() < micros
}

// PerStore has a state of type S for each store on which a table is used. A table is often a package variable, so it
// must not keep closed stores in memory.
type PerStore[S any] struct {
	// current has what current reads have learned, and stale what stale reads have. They are apart, so that a
	// replica that lags can't weaken or undo the checks of writes and linearizable reads.
	current, stale storeMap[S]
}

// Init makes the states those of a table.
func (p *PerStore[S]) Init(t *Table) { p.current.since = &t.since }

// Of returns the state for writes and current reads.
func (p *PerStore[S]) Of(db model.DB) *S { return p.current.of(db) }

// At returns the state that a source may use and change.
func (p *PerStore[S]) At(from source.Source) *S {
	_, db := from.Store()
	return p.In(db, source.MayBeStale(from))
}

// In returns the state of a store for stale reads, or for the others.
func (p *PerStore[S]) In(db model.DB, stale bool) *S {
	if stale {
		return p.stale.of(db)
	}
	return p.current.of(db)
}

type storeMap[S any] struct {
	last atomic.Pointer[storeEntry[S]]
	// since, if not nil, gets the time of the first call, unless it has one.
	since *atomic.Pointer[time.Time]

	mu  sync.Mutex
	all map[weak.Pointer[byte]]*storeEntry[S]
	// pruneAt is the size at which the states of collected stores are removed.
	pruneAt int
}

type storeEntry[S any] struct {
	db    weak.Pointer[byte]
	state S
}

func (s *storeMap[S]) of(db model.DB) *S {
	address := txscope.AddressOf(db)
	if address == nil {
		return new(S)
	}
	if last := s.last.Load(); last != nil && last.db.Value() == address {
		return &last.state
	}
	key := weak.Make(address)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.all == nil {
		s.all = map[weak.Pointer[byte]]*storeEntry[S]{}
		if s.since != nil {
			s.since.CompareAndSwap(nil, new(time.Now()))
		}
	}
	if len(s.all) > s.pruneAt {
		maps.DeleteFunc(s.all, func(db weak.Pointer[byte], _ *storeEntry[S]) bool { return db.Value() == nil })
		s.pruneAt = 2 * len(s.all)
	}
	if s.all[key] == nil {
		s.all[key] = &storeEntry[S]{db: key}
	}
	s.last.Store(s.all[key])
	return &s.all[key].state
}
