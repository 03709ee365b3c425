package compare

import (
	"context"
	"errors"
	"reflect"
	"sync"
	"sync/atomic"
	"weak"

	"github.com/ledgerkv/ledgerkv/internal/api/txscope"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/table/background"
	"github.com/ledgerkv/ledgerkv/internal/table/schema"
	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// storeState is what a table remembers about the comparisons in one store.
type storeState struct {
	// readsReferences is set once the user was allowed to read the references of the compact layout.
	readsReferences atomic.Bool
	// wrapper is the latest result of placeOf. It is weak, because it refers to the store.
	wrapper atomic.Pointer[weak.Pointer[locatedWrapper]]

	mu          sync.Mutex
	comparisons map[indexGeneration]*comparison
}

type indexGeneration struct {
	place      txscope.Place
	index      *schema.Index
	generation uint64
}

type locatedWrapper struct {
	instance txscope.Instance
	place    txscope.Place
}

// placeOf tells apart the wrappers that are structs. They have the state of the DB in them, but may lead elsewhere.
func (s *storeState) placeOf(ctx context.Context, db model.DB, rows string) txscope.Place {
	if reflect.TypeOf(db).Kind() == reflect.Pointer {
		return txscope.Place{}
	}
	instance := txscope.InstanceOf(db)
	if last := s.wrapper.Load(); last != nil {
		if located := last.Value(); located != nil && located.instance == instance {
			return located.place
		}
	}
	place, _ := txscope.Locate(ctx, db, rows)
	s.wrapper.Store(new(weak.Make(&locatedWrapper{instance, place})))
	return place
}

// sharedComparison is what the comparisons of an index share if their functions have the same name.
type sharedComparison struct {
	// awaiting has an element while a call compares the rows that it waits for. The next can then read its record.
	awaiting chan struct{}
	// rest compares the other rows.
	rest background.Task
	// mismatch is the number of rows up to a mismatch that has been found, or 0. Calls wait for those rows too.
	mismatch atomic.Int64
}

// premise has what the result of a comparison depends on.
type premise struct {
	function, build txscope.Instance
	codec           any
	// catalog is the catalog's revision, which changes if the index is rebuilt or the table is created again.
	catalog model.Revision
}

// latestComparison is the comparison that a new Table or wrapper may join. No Table may refer to this, because the
// premise can have a closure that keeps the store in memory.
type latestComparison struct {
	mu      sync.Mutex
	premise premise
	known   *comparison
}

// join returns the latest comparison if it has this premise, and otherwise a new one.
func (l *latestComparison) join(p premise) *comparison {
	l.mu.Lock()
	defer l.mu.Unlock()
	if uncommitted := p.catalog == 0; uncommitted || l.premise != p {
		l.premise = p
		l.known = &comparison{shared: l.known.shared, batchLock: make(chan struct{}, 1)}
	}
	return l.known
}

// comparisonOf returns what the process knows about an index in a source's store.
func (t *Table) comparisonOf(from source.Source, x *schema.Index, r tablecatalog.Index) (*comparison, error) {
	_, db := from.Store()
	return t.comparisonIn(db, from, x, r)
}

// comparisonIn is comparisonOf for the source's DB, or for its replica.
func (t *Table) comparisonIn(
	db model.DB, from source.Source, x *schema.Index, r tablecatalog.Index,
) (c *comparison, err error) {
	ctx, _ := from.Store()
	state := t.stores.In(db, source.MayBeStale(from))
	key := indexGeneration{state.placeOf(ctx, db, t.schema.Rows), x, r.Generation}
	state.mu.Lock()
	c = state.comparisons[key]
	state.mu.Unlock()
	if c != nil {
		return c, nil
	}
	// A handle reads the rows of its replica, so what is known about either holds for both.
	if replica := txscope.ReplicaOf(db); txscope.AddressOf(replica) != txscope.AddressOf(db) {
		c, err = t.comparisonIn(replica, from, x, r)
	} else {
		c, err = t.joinComparison(db, from, x, r)
	}
	if err != nil {
		return nil, err
	}
	state.mu.Lock()
	defer state.mu.Unlock()
	if state.comparisons == nil {
		state.comparisons = map[indexGeneration]*comparison{}
	}
	if state.comparisons[key] == nil {
		txscope.MakeRoom(state.comparisons)
		state.comparisons[key] = c
	}
	return state.comparisons[key], nil
}

// joinComparison returns the comparison that a store has for the table's premise, which may be new.
func (t *Table) joinComparison(
	db model.DB, from source.Source, x *schema.Index, r tablecatalog.Index,
) (*comparison, error) {
	stored, _, err := from.Untracked().Get(t.schema.CatalogKey)
	if err != nil {
		return nil, err
	}
	create := func() *latestComparison {
		return &latestComparison{known: &comparison{shared: &sharedComparison{awaiting: make(chan struct{}, 1)}}}
	}
	ctx, _ := from.Store()
	latest := schema.Share(ctx, db, t.schema, create, x.Name, r.Generation, source.MayBeStale(from))
	build, codec := txscope.InstanceOf(t.schema.BuildID), txscope.Comparable(t.schema.UserCodec)
	return latest.join(premise{x.Instance, build, codec, stored.ModRevision}), nil
}

// referencesDenied reports whether the user may not read an index's references. Those of a compact table have the
// values of all its indexes, so the rights on one index don't cover them.
func (t *Table) referencesDenied(from source.Source, keys tablecatalog.Layout) (bool, error) {
	ctx, db := from.Store()
	state := t.stores.At(from)
	prefix := tablecatalog.CompactReferences(t.schema.Name)
	if keys.References() != prefix || txscope.IsEmbedded(db) || state.readsReferences.Load() {
		return false, nil
	}
	// This read bypasses the source, because a denied read would fail a transaction.
	_, err := db.Range(ctx, model.RangeOptions{Prefix: []byte(prefix), Limit: 1, KeysOnly: true, Level: model.Local})
	state.readsReferences.Store(err == nil)
	if errors.Is(err, fault.ErrPermanent) {
		return true, nil
	}
	return false, from.Fail(err)
}
