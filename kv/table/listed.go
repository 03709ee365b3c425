package table

import (
	"bytes"
	"sync"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// listedRows has the rows that the queries of a client's transaction have listed. A program that writes one such row
// usually writes the others too, so the first write reads ahead for a group of them. A query whose rows are not
// written costs no further request, and needs no further right.
type listedRows struct {
	// mu is not the attempt's, because a scan adds rows while it has locked the transaction.
	mu sync.Mutex
	// groups has at most kvlimit.MaxOps rows, by their keys in the store. No transaction can write more.
	groups map[string]*rowGroup
}

// rowGroup is a batch of neighbors in a query.
type rowGroup struct {
	limit batchLimit
	// rows have only keys and leases.
	rows    []model.Item
	fetched bool
}

func listedIn(tx *txn.Tx) *listedRows {
	attempt, state := lockState(tx)
	defer attempt.Mu.Unlock()
	return &state.listed
}

// listRows returns a function that records the rows of one query, if the source can write them.
func listRows(from source) func(row model.Item) {
	s, ok := asUpdate(from)
	if !ok || !prefetches(s.tx) {
		return func(model.Item) {}
	}
	listed := listedIn(s.tx)
	var group *rowGroup
	return func(row model.Item) { group = listed.add(group, row) }
}

// add puts a row into a group, or into a new one if that is nil or closed. It returns the group for the next row.
func (l *listedRows) add(group *rowGroup, row model.Item) *rowGroup {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.groups[string(row.Key)] != nil {
		return group
	}
	if l.groups == nil || len(l.groups) == kvlimit.MaxOps {
		l.groups = map[string]*rowGroup{}
	}
	if group == nil || group.fetched || group.limit.reached() {
		group = &rowGroup{limit: batchLimit{size: defaultBatchRows}}
	}
	group.limit.add(len(row.Value))
	// The key shares its memory with the value.
	group.rows = append(group.rows, model.Item{Key: bytes.Clone(row.Key), Lease: row.Lease})
	l.groups[string(row.Key)] = group
	return group
}

// take returns the rows of a row's group, unless they were taken before. It reports whether the group has other rows.
func (l *listedRows) take(storeKey []byte) (rows []model.Item, grouped bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	group := l.groups[string(storeKey)]
	switch {
	case group == nil, len(group.rows) == 1:
		return nil, false
	case group.fetched:
		return nil, true
	}
	group.fetched = true
	return group.rows, true
}

// prefetchListed reads ahead for writes of a row's group, and reports whether the row is in one. A new value in a
// unique index is looked up when it is written.
func (t *core) prefetchListed(tx *txn.Tx, c catalog, storeKey []byte) bool {
	rows, grouped := listedIn(tx).take(storeKey)
	if len(rows) == 0 {
		return grouped
	}
	var plan readPlan
	for _, row := range rows {
		t.planWrite(&plan, c, row.Key, nil)
		plan.keys = append(plan.keys, row.Key) // A put may keep its TTL or its fields, and a scan caches nothing.
	}
	plan.fetch(tx)
	t.prefetchLeasedValues(tx, c, rows)
	return true
}

// prefetchLeasedValues looks up the unique values that rows with a lease have. A put checks those again, because
// another row may take the values of one that has expired.
func (t *core) prefetchLeasedValues(tx *txn.Tx, c catalog, rows []model.Item) {
	var plan readPlan
	for _, x := range t.declaredIndexes() {
		r := c.Indexes[x.name]
		if !x.Unique || !r.Maintained() {
			continue
		}
		keys := t.indexKeys(x.name, r)
		for _, row := range rows {
			if row.Lease == 0 {
				continue
			}
			listed, _ := keys.Listed(peek(tx, keys.ReferenceKey(t.rowKey(row.Key))))
			plan.addLookups(keys, listed.Values)
		}
	}
	plan.fetch(tx)
}
