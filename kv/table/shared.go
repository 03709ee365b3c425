package table

import (
	"context"
	"fmt"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/api/txscope"
	"github.com/ledgerkv/ledgerkv/internal/table/background"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// A program may make a Table, or a wrapper of its store, for each request. So the store keeps the work on its tables.
// Declarations that look alike take turns at that work. They may still differ in what their closures have captured, so
// none of them trusts another's failure, or another function's comparison.

// sharedKey has what declarations must have in common to share an entry of a memo.
type sharedKey struct {
	entry, key, row   reflect.Type
	rows, declaration string
}

// share returns the entry that a store has for the table as it is declared, and for the caller's details.
func share[T any](ctx context.Context, db model.DB, t *core, create func() *T, details ...any) *T {
	place, memo := txscope.Locate(ctx, db, t.rows)
	if memo == nil {
		memo = &t.stores.of(db).unlocated
	}
	key := sharedKey{reflect.TypeFor[T](), t.keys.Type, reflect.TypeOf(t.newValue()), place.Key, t.describe(details)}
	return txscope.Remember(memo, key, create)
}

func (t *core) describe(details []any) string {
	var text strings.Builder
	t.mu.RLock()
	defer t.mu.RUnlock()
	fmt.Fprintln(&text, details, t.encoding(), t.options.LegacyLayout, t.retired)
	for _, x := range t.indexes {
		fmt.Fprintln(&text, x.name, x.Definition, x.function)
	}
	for _, m := range t.migrations {
		fmt.Fprintln(&text, m.name, m.change != nil, m.convert != nil)
	}
	return text.String()
}

// tableWork is the work of a first use.
type tableWork struct {
	// migrating is the part of preparing that runs the migrations.
	preparing, migrating background.Task
	// catchingUp has an element while a caller indexes pending rows.
	catchingUp chan struct{}
	// builds is how far writes have last seen the builds of indexes.
	builds atomic.Pointer[sighting]
}

func (t *core) workAt(ctx context.Context, db model.DB) *tableWork {
	create := func() *tableWork { return &tableWork{catchingUp: make(chan struct{}, 1)} }
	return share(ctx, db, t, create, t.buildID())
}

// comparisonTurns is what the comparisons of an index share if their functions have the same name.
type comparisonTurns struct {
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
		l.known = &comparison{shared: l.known.shared, turn: make(chan struct{}, 1)}
	}
	return l.known
}

// comparisonOf returns what the process knows about an index in a source's store.
func (t *core) comparisonOf(from source, x *index, r indexRecord) (*comparison, error) {
	ctx, db := from.store()
	state := t.stateAt(from)
	key := indexGeneration{state.placeOf(ctx, db, t.rows), x, r.Generation}
	state.mu.Lock()
	c := state.comparisons[key]
	state.mu.Unlock()
	if c != nil {
		return c, nil
	}
	stored, _, err := from.untracked().get(t.catalogKey)
	if err != nil {
		return nil, err
	}
	create := func() *latestComparison {
		return &latestComparison{known: &comparison{shared: &comparisonTurns{awaiting: make(chan struct{}, 1)}}}
	}
	latest := share(ctx, db, t, create, x.name, r.Generation, mayBeStale(from))
	build, codec := txscope.InstanceOf(t.buildID), txscope.Comparable(t.options.Codec)
	c = latest.join(premise{x.instance, build, codec, stored.ModRevision})
	state.mu.Lock()
	defer state.mu.Unlock()
	if state.comparisons[key] == nil {
		txscope.MakeRoom(state.comparisons)
		state.comparisons[key] = c
	}
	return state.comparisons[key], nil
}
